package meter

import (
	"cmp"
	"encoding/json"
	"fmt"
	"maps"
	"math/big"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/cespare/xxhash/v2"
)

// A Verifier finds duplicate and missing events, and sums the usage by customer. Events may be
// added in any order, and take about 40 bytes of memory each. The zero value is ready for use.
type Verifier struct {
	// From and Until restrict the totals and the reported gaps to a period. Until is exclusive. A
	// zero time means no bound.
	From, Until time.Time

	report  Report
	streams map[string]map[uint64]*batch
	totals  map[[3]string]*total
}

type batch struct {
	size int
	seen map[uint64]uint64 // a hash of each event, by index
}

type total struct {
	value, estimated, overage big.Int // in billionths
	money                     bool
}

// Report is what a Verifier has found.
type Report struct {
	// Events counts distinct events, and Repeats their duplicates, which are not summed.
	Events  int `json:"events"`
	Repeats int `json:"repeats"`
	// Conflicts are the IDs of duplicates whose content differs from the first copy.
	Conflicts []string `json:"conflicts"`
	// Missing describes events that were emitted but not added. The Verifier cannot detect missing
	// batches before the first or after the last one that it has seen of a stream.
	Missing []string `json:"missing"`
	// Gaps are the events by which nodes have reported lost usage.
	Gaps   []Event `json:"gaps"`
	Totals []Total `json:"totals"`
}

// IsWhole reports whether the totals are complete.
func (r *Report) IsWhole() bool { return len(r.Conflicts)+len(r.Missing)+len(r.Gaps) == 0 }

// Total is the usage of one customer in one unit. Estimated and Overage are parts of Value.
type Total struct {
	Subject   string `json:"subject"`
	Policy    string `json:"policy"`
	Unit      string `json:"unit"`
	Value     string `json:"value"`
	Estimated string `json:"estimated"`
	Overage   string `json:"overage"`
}

var (
	idPattern    = regexp.MustCompile(`^\d+\.[0-9a-f]+\.([0-9a-f]+)\.(\d{1,18})\.(\d{1,9})$`)
	valuePattern = regexp.MustCompile(`^(-?\d{1,19})(?:\.(\d{1,9}))?$`)
)

// Add adds an event. It returns an error if the event does not come from a Meter.
func (v *Verifier) Add(e Event) error {
	id := idPattern.FindStringSubmatch(e.ID)
	value := valuePattern.FindStringSubmatch(cmp.Or(e.Data.Value, e.Data.AtMost))
	if id == nil || value == nil {
		return fmt.Errorf("event %.100q is not from Drossel: want an id of five parts, "+
			"and a decimal number as its value", e.ID)
	}
	number, _ := strconv.ParseUint(id[2], 10, 64)
	index, _ := strconv.ParseUint(id[3], 10, 64)
	b := v.batch(id[1], number)
	text, err := json.Marshal(e) // re-encode, so that the order of fields does not matter
	if err != nil {
		return err
	}
	if hash, repeated := b.seen[index]; repeated {
		v.report.Repeats++
		if hash != xxhash.Sum64(text) {
			v.report.Conflicts = append(v.report.Conflicts, e.ID)
		}
		return nil
	}
	b.seen[index], b.size = xxhash.Sum64(text), max(b.size, e.Data.BatchSize)
	v.report.Events++
	switch {
	case !v.Until.IsZero() && !e.Time.Before(v.Until):
	case e.Type == GapType && !e.Data.Until.Before(v.From):
		v.report.Gaps = append(v.report.Gaps, e)
	case e.Type != GapType && !e.Time.Before(v.From):
		v.sum(&e, value[1], value[2])
	}
	return nil
}

func (v *Verifier) batch(stream string, number uint64) *batch {
	if v.streams == nil {
		v.streams, v.totals = make(map[string]map[uint64]*batch), make(map[[3]string]*total)
	}
	if v.streams[stream] == nil {
		v.streams[stream] = make(map[uint64]*batch)
	}
	if v.streams[stream][number] == nil {
		v.streams[stream][number] = &batch{seen: make(map[uint64]uint64)}
	}
	return v.streams[stream][number]
}

func (v *Verifier) sum(e *Event, integer, fraction string) {
	key := [...]string{e.Subject, e.Data.Policy, e.Data.Unit}
	t := v.totals[key]
	if t == nil {
		t = new(total)
		v.totals[key] = t
	}
	amount, _ := new(big.Int).SetString(integer+fraction+strings.Repeat("0", 9-len(fraction)), 10)
	t.money = t.money || fraction != ""
	t.value.Add(&t.value, amount)
	if e.Data.Estimated {
		t.estimated.Add(&t.estimated, amount)
	}
	if e.Data.Overage {
		t.overage.Add(&t.overage, amount)
	}
}

func (t *total) format(billionths *big.Int) string {
	amount := new(big.Rat).SetFrac(billionths, big.NewInt(1e9))
	if t.money {
		return amount.FloatString(9)
	}
	return amount.FloatString(0)
}

// Report returns what was found so far. The totals are sorted by subject.
func (v *Verifier) Report() Report {
	r := v.report
	// The slices are copied, and are never nil so that they are encoded as [].
	r.Conflicts, r.Gaps = append([]string{}, r.Conflicts...), append([]Event{}, r.Gaps...)
	r.Missing, r.Totals = []string{}, []Total{}
	for _, stream := range slices.Sorted(maps.Keys(v.streams)) {
		numbers := slices.Sorted(maps.Keys(v.streams[stream]))
		for i, number := range numbers {
			if i > 0 && number != numbers[i-1]+1 {
				r.Missing = append(r.Missing,
					fmt.Sprintf("stream %s: all events between batch %d and batch %d", stream, numbers[i-1], number))
			}
			if b := v.streams[stream][number]; len(b.seen) < b.size {
				r.Missing = append(r.Missing,
					fmt.Sprintf("stream %s: %d of %d events of batch %d", stream, b.size-len(b.seen), b.size, number))
			}
		}
	}
	compare := func(a, b [3]string) int { return slices.Compare(a[:], b[:]) }
	for _, key := range slices.SortedFunc(maps.Keys(v.totals), compare) {
		t := v.totals[key]
		r.Totals = append(r.Totals,
			Total{key[0], key[1], key[2], t.format(&t.value), t.format(&t.estimated), t.format(&t.overage)})
	}
	return r
}
