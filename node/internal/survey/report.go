package survey

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/drossel-dev/drossel/bucket"
	"github.com/drossel-dev/drossel/node/overview"
)

// Question asks a node for a Report about a policy, or about all. If it has keys to Name, the report has only Names.
type Question struct {
	Policy string
	Name   []bucket.ID
}

// Report is what one node knows.
type Report struct {
	Node    overview.Node
	History overview.History
	Limits  []overview.Limit
	Keys    []Key
	Events  []overview.Event
	// Names are those of the keys in the question, "" where it is not known.
	Names []string
}

// Key is a key with its ID. An owner knows the ID and the used share, and the nodes that are asked know the name and the denials.
type Key struct {
	overview.Key
	ID     bucket.ID
	Latest time.Time `json:",omitzero"` // of its denials
}

// So much is shown. A node reports more, since the largest of all need not be among the largest of each.
const (
	shownLimits, shownKeys, shownEvents = 10, 10, 30
	reportedLimits                      = 40
	ReportedKeys                        = 40
)

// RankLimits returns as many limits as a node reports, those first that deny most or are fullest.
func RankLimits[T any](all []T, limit func(*T) *overview.Limit) (first []T) {
	order := make([]*T, len(all))
	for i := range all {
		order[i] = &all[i]
	}
	slices.SortFunc(order, func(a, b *T) int { return compareLimits(limit(a), limit(b)) })
	for _, l := range order[:min(len(all), reportedLimits)] {
		first = append(first, *l)
	}
	return first
}

func compareLimits(a, b *overview.Limit) int {
	order := cmp.Or(cmp.Compare(b.Denied, a.Denied), cmp.Compare(b.Waiting, a.Waiting))
	for i := len(a.Keys) - 1; order == 0 && i >= 0; i-- {
		order = cmp.Compare(b.Keys[i], a.Keys[i])
	}
	return cmp.Or(order, cmp.Compare(a.Name, b.Name))
}

// Merge adds reports to an overview that has its nodes and all its limits, and returns the keys to show.
func Merge(o *overview.Overview, reports []*Report) []Key {
	h := &o.History
	for _, series := range []*[]float64{&h.Admitted, &h.Denied, &h.ByRule, &h.DeniedByRule} {
		*series = make([]float64, overview.Steps)
	}
	limits := make(map[Name]*overview.Limit, len(o.Limits))
	for i, l := range o.Limits {
		limits[Name{l.Policy, l.Name}] = &o.Limits[i]
	}
	var keys []Key
	for _, r := range reports {
		add(&h.Admitted, r.History.Admitted)
		add(&h.Denied, r.History.Denied)
		add(&h.ByRule, r.History.ByRule)
		add(&h.DeniedByRule, r.History.DeniedByRule)
		for _, l := range r.Limits {
			if sum := limits[Name{l.Policy, l.Name}]; sum != nil {
				addLimit(sum, &l)
			}
		}
		keys, o.Events = append(keys, r.Keys...), append(o.Events, r.Events...)
	}
	all := len(o.Limits)
	if o.Limits = RankLimits(o.Limits, func(l *overview.Limit) *overview.Limit { return l }); o.Policy == "" {
		o.Limits = o.Limits[:min(all, shownLimits)]
	}
	o.MoreLimits = all - len(o.Limits)
	keys = mergeKeys(keys)
	for i := range o.Limits {
		countDeniedAsFull(&o.Limits[i], keys)
	}
	return chooseKeys(keys, o.Limits)
}

// countDeniedAsFull corrects the count of the owners, to whom a key is not full while one token is left, whatever its requests cost.
func countDeniedAsFull(l *overview.Limit, keys []Key) {
	missing := -l.Full()
	for _, k := range keys {
		if k.Limit == l.Name && k.Used == 1 {
			missing++
		}
	}
	for tenth := 9; tenth >= 5 && missing > 0; tenth-- {
		moved := min(missing, l.Keys[tenth])
		l.Keys[tenth], l.Keys[10], missing = l.Keys[tenth]-moved, l.Keys[10]+moved, missing-moved
	}
}

func add(sum *[]float64, rates []float64) {
	if *sum == nil {
		*sum = slices.Clone(rates)
		return
	}
	for i := range min(len(*sum), len(rates)) {
		(*sum)[i] = rounded((*sum)[i] + rates[i])
	}
}

func addLimit(sum, l *overview.Limit) {
	sum.Denied = rounded(sum.Denied + l.Denied)
	sum.Waiting, sum.Learned, sum.InFlight, sum.Failing = sum.Waiting+l.Waiting, sum.Learned+l.Learned, sum.InFlight+l.InFlight, sum.Failing+l.Failing
	sum.Queue = sum.QueueText()
	add(&sum.Minutes, l.Minutes)
	for i, keys := range l.Keys {
		sum.Keys[i] += keys
	}
}

func mergeKeys(all []Key) (merged []Key) {
	slices.SortFunc(all, func(a, b Key) int {
		return cmp.Or(cmp.Compare(a.ID.Hi, b.ID.Hi), cmp.Compare(a.Limit, b.Limit), b.Latest.Compare(a.Latest))
	})
	for _, k := range all {
		last := len(merged) - 1
		if last < 0 || merged[last].ID != k.ID || merged[last].Limit != k.Limit {
			merged = append(merged, k)
			continue
		}
		sum := &merged[last]
		sum.Key.Key, sum.Used, sum.Denied = cmp.Or(sum.Key.Key, k.Key.Key), max(sum.Used, k.Used), sum.Denied+k.Denied
		if k.Denied > 0 && k.Since.Before(sum.Since) {
			sum.Since = k.Since
		}
	}
	return merged
}

// chooseKeys returns the most denied keys, the fullest of the others, and the first one of each limit that is shown.
func chooseKeys(all []Key, limits []overview.Limit) (chosen []Key) {
	slices.SortStableFunc(all, func(a, b Key) int { return cmp.Or(cmp.Compare(b.Denied, a.Denied), cmp.Compare(b.Used, a.Used)) })
	lacking := make(map[string]bool)
	for _, l := range limits {
		lacking[l.Name] = true
	}
	seen := make(map[bool]int) // by whether they were denied
	for _, k := range all {
		if seen[k.Denied > 0]++; seen[k.Denied > 0] <= shownKeys || lacking[k.Limit] && k.Used > 0 {
			chosen = append(chosen, k)
			lacking[k.Limit] = lacking[k.Limit] && k.Used == 0
		}
	}
	return chosen
}

// Hash returns what stands for a key whose name is unknown or hidden.
func Hash(id bucket.ID) string { return fmt.Sprintf("#%06x", id.Hi>>40) }

// keyEvents is of how many keys an event says when their denials began.
const keyEvents = 3

// Finish gives an overview its keys and its answers.
func Finish(o *overview.Overview, keys []Key) {
	for i, k := range keys {
		shown := k.Key
		shown.Key, shown.Hash = cmp.Or(shown.Key, Hash(k.ID)), Hash(k.ID)
		if o.Keys = append(o.Keys, shown); i < keyEvents && k.Denied > 0 {
			o.Events = append(o.Events, overview.Event{Time: k.Since, Key: shown.Key, Text: "began to be denied by " + k.Limit + "."})
		}
	}
	slices.SortStableFunc(o.Events, func(a, b overview.Event) int { return b.Time.Compare(a.Time) })
	o.Events = o.Events[:min(len(o.Events), shownEvents)]
	o.Conclude()
}
