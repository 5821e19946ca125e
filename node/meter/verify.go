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

// Verifier finds repeats and gaps among events that come in any order, and sums them by customer. It takes some 40 bytes for each. The zero value is ready for use.
type Verifier struct {
	// From and Until bound the times of the events that are summed, and of the gaps that are reported. Until is not included. A zero time is no bound.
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
	// Events counts different events, and Repeats their further copies, which are not summed.
	Events  int `json:"events"`
	Repeats int `json:"repeats"`
	// Conflicts are the IDs of copies that say something else than the first one.
	Conflicts []string `json:"conflicts"`
	// Missing describes events that were made and are not there. Batches before the first and after the last one of a stream can't be missed.
	Missing []string `json:"missing"`
	// Gaps are the events by which nodes have reported lost usage.
	Gaps   []Event `json:"gaps"`
	Totals []Total `json:"totals"`
}

// IsWhole says that the totals are complete.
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
	idForm    = regexp.MustCompile(`^\d+\.[0-9a-f]+\.([0-9a-f]+)\.(\d{1,18})\.(\d{1,9})$`)
	valueForm = regexp.MustCompile(`^(-?\d{1,19})(?:\.(\d{1,9}))?$`)
)

// Add takes in an event. The error says that no Meter has made it.
func (v *Verifier) Add(e Event) error {
	id, value := idForm.FindStringSubmatch(e.ID), valueForm.FindStringSubmatch(cmp.Or(e.Data.Value, e.Data.AtMost))
	if id == nil || value == nil {
		return fmt.Errorf("event %.100q is not one of Drossel: want an id of five parts, and a decimal number as its value", e.ID)
	}
	number, _ := strconv.ParseUint(id[2], 10, 64)
	index, _ := strconv.ParseUint(id[3], 10, 64)
	b := v.batch(id[1], number)
	text, err := json.Marshal(e) // so that the order of fields does not count
	if err != nil {
		return err
	}
	if hash, repeated := b.seen[index]; repeated {
		if v.report.Repeats++; hash != xxhash.Sum64(text) {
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

func (v *Verifier) sum(e *Event, whole, fraction string) {
	of := [...]string{e.Subject, e.Data.Policy, e.Data.Unit}
	t := v.totals[of]
	if t == nil {
		t = new(total)
		v.totals[of] = t
	}
	amount, _ := new(big.Int).SetString(whole+fraction+strings.Repeat("0", 9-len(fraction)), 10)
	t.money = t.money || fraction != ""
	t.value.Add(&t.value, amount)
	if e.Data.Estimated {
		t.estimated.Add(&t.estimated, amount)
	}
	if e.Data.Overage {
		t.overage.Add(&t.overage, amount)
	}
}

func (t *total) text(billionths *big.Int) string {
	amount := new(big.Rat).SetFrac(billionths, big.NewInt(1e9))
	if t.money {
		return amount.FloatString(9)
	}
	return amount.FloatString(0)
}

// Report returns what was found so far. The totals are sorted by subject.
func (v *Verifier) Report() Report {
	r := v.report
	r.Conflicts, r.Gaps, r.Missing, r.Totals = append([]string{}, r.Conflicts...), append([]Event{}, r.Gaps...), []string{}, []Total{}
	for _, stream := range slices.Sorted(maps.Keys(v.streams)) {
		numbers := slices.Sorted(maps.Keys(v.streams[stream]))
		for i, number := range numbers {
			if i > 0 && number != numbers[i-1]+1 {
				r.Missing = append(r.Missing, fmt.Sprintf("stream %s: all events between batch %d and batch %d", stream, numbers[i-1], number))
			}
			if b := v.streams[stream][number]; len(b.seen) < b.size {
				r.Missing = append(r.Missing, fmt.Sprintf("stream %s: %d of %d events of batch %d", stream, b.size-len(b.seen), b.size, number))
			}
		}
	}
	for _, of := range slices.SortedFunc(maps.Keys(v.totals), func(a, b [3]string) int { return slices.Compare(a[:], b[:]) }) {
		t := v.totals[of]
		r.Totals = append(r.Totals, Total{of[0], of[1], of[2], t.text(&t.value), t.text(&t.estimated), t.text(&t.overage)})
	}
	return r
}
