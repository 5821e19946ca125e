package replay

import (
	"cmp"
	"encoding/json"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/drossel-dev/drossel/cmd/internal/weblog"
)

// defaultTop is the default of Options.Top.
const defaultTop = 10

// A Report is the result of a replay.
type Report struct {
	// Requests is the number of decided entries, the sum of Admitted and Denied.
	Requests, Admitted, Denied int64
	// Unparsed counts unparsable lines, NoKey counts entries without a key attribute, and Refused
	// counts entries that the limiter rejected as invalid. None of them is included in Requests.
	Unparsed, NoKey, Refused int64
	// RefusedWhy is the position and error of the first rejected entry, if any.
	RefusedWhy string
	// Keys is the number of distinct keys. DeniedKeys is the number that were denied at least once.
	Keys, DeniedKeys int64
	// Nodes is the number of nodes that decided.
	Nodes int
	// By lists the attributes that form the key.
	By []string
	// Top lists the most denied keys, ordered by denials and then by key. Each was denied at least
	// once.
	Top []KeyCount
	// Log describes the input, including the first unparsable lines.
	Log weblog.Summary
	// First and Last are the times of the log's first and last entry; zero if it has none.
	First, Last time.Time
	// Timeline counts the decisions over time.
	Timeline Timeline
}

// A KeyCount counts the decisions for one key.
type KeyCount struct {
	// Key is formatted by policy.Policy.KeyText. It is empty if the policy has no key attributes.
	Key string `json:"key"`
	// Admitted and Denied count its requests.
	Admitted int64 `json:"admitted"`
	Denied   int64 `json:"denied"`
}

func (r *Report) skipped() int64 { return r.Unparsed + r.NoKey + r.Refused }

// WriteJSON writes the report as one line of JSON. The field "skipped" counts all lines that were
// not decided.
func (r *Report) WriteJSON(w io.Writer) error {
	top := r.Top
	if top == nil {
		top = []KeyCount{} // a list, never null
	}
	encoder := json.NewEncoder(w)
	encoder.SetEscapeHTML(false)
	err := encoder.Encode(struct {
		Requests   int64      `json:"requests"`
		Admitted   int64      `json:"admitted"`
		Denied     int64      `json:"denied"`
		Skipped    int64      `json:"skipped"`
		Keys       int64      `json:"keys"`
		DeniedKeys int64      `json:"denied_keys"`
		Nodes      int        `json:"nodes"`
		Top        []KeyCount `json:"top"`
		Formats    []string   `json:"formats,omitempty"`
	}{r.Requests, r.Admitted, r.Denied, r.skipped(), r.Keys, r.DeniedKeys, r.Nodes, top, r.formats()})
	if err != nil {
		return fmt.Errorf("write replay report: %w", err)
	}
	return nil
}

// A tally accumulates a Report.
type tally struct {
	opt       Options
	formatter *keyFormatter
	r         Report
	keys      map[string]int // index into byKey
	byKey     []SlotCount
	counts    histogram
}

func newTally(opt Options, formatter *keyFormatter) *tally {
	return &tally{
		opt: opt, formatter: formatter, keys: map[string]int{},
		r: Report{Nodes: max(opt.Nodes, 1), By: slices.Clone(opt.Key)},
	}
}

// observeTime extends the report's time span to at.
func (t *tally) observeTime(at time.Time) {
	if t.r.First.IsZero() {
		t.r.First = at
	}
	t.r.Last = at
}

func (t *tally) addDecision(at time.Time, key string, allowed bool) {
	i, ok := t.keys[key]
	if !ok {
		i = len(t.byKey)
		t.byKey = append(t.byKey, SlotCount{})
		t.keys[strings.Clone(key)] = i // do not retain the whole line
	}
	delta := SlotCount{Admitted: 1}
	if !allowed {
		delta = SlotCount{Denied: 1}
	}
	t.r.Requests++
	t.r.Admitted += delta.Admitted
	t.r.Denied += delta.Denied
	t.byKey[i].add(delta)
	t.counts.at(at).add(delta)
}

func (t *tally) addRefused(e *weblog.Entry, err error) {
	t.r.Refused++
	if t.r.RefusedWhy == "" {
		t.r.RefusedWhy = fmt.Sprintf("%s: %v", weblog.Place(e.File, e.Line), err)
	}
}

func (t *tally) report(log weblog.Summary) *Report {
	t.r.Log, t.r.Unparsed = log, log.Skipped
	t.r.Timeline = t.counts.timeline(t.r.First, t.r.Last)
	for key, i := range t.keys {
		if n := t.byKey[i]; n.Denied > 0 {
			t.r.Top = append(t.r.Top, KeyCount{Key: key, Admitted: n.Admitted, Denied: n.Denied})
		}
	}
	t.r.Keys, t.r.DeniedKeys = int64(len(t.keys)), int64(len(t.r.Top))
	slices.SortFunc(t.r.Top, func(a, b KeyCount) int {
		return cmp.Or(cmp.Compare(b.Denied, a.Denied), cmp.Compare(a.Key, b.Key))
	})
	top := t.opt.Top
	if top <= 0 {
		top = defaultTop
	}
	t.r.Top = t.r.Top[:min(top, len(t.r.Top))]
	return &t.r
}
