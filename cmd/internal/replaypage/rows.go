package replaypage

import (
	"cmp"
	"maps"
	"slices"
	"strings"

	"github.com/drossel-dev/drossel/bucket/policy"
	"github.com/drossel-dev/drossel/cmd/internal/replay"
)

const (
	maxLimits = 20 // rows of the table of limits
	maxParts  = 4  // routes or agents of a key
)

// A namedCount is a name with a count. Width, if set, is its percentage of the total.
type namedCount struct {
	Name         string
	Count, Width int64
}

// largest returns the n highest counts. Ties are ordered by name.
func largest(counts map[string]int64, n int) (top []namedCount) {
	for name, count := range counts {
		p := namedCount{Name: name, Count: count}
		i, _ := slices.BinarySearchFunc(top, p, func(a, b namedCount) int {
			return cmp.Or(cmp.Compare(b.Count, a.Count), cmp.Compare(a.Name, b.Name))
		})
		top = slices.Insert(top, i, p)
		top = top[:min(len(top), n)]
	}
	return top
}

// mostDenied returns the n most denied keys under their display names.
func (p *page) mostDenied(byKey map[string]int64, n int) []namedCount {
	top := largest(byKey, n)
	for i := range top {
		top[i].Name = p.keyName(top[i].Name)
	}
	return top
}

type keyRow struct {
	*replay.KeyStudy
	Name           string
	Requests       int64
	Limits, Others []namedCount // denials by limit, and in the other variants
	When, Stretch  plot
	Breakdowns     []breakdown
}

// breakdown splits the requests of a key by one attribute.
type breakdown struct {
	Title   string
	Parts   []namedCount
	Inexact bool
}

func (p *page) addKeys() {
	for _, k := range p.study.Keys {
		if k.Denied == 0 { // the log changed between the two passes
			continue
		}
		row := keyRow{
			KeyStudy: k, Name: p.keyName(k.Key), Requests: k.Admitted + k.Denied,
			When: deniedPlot(k.Timeline, 0), Stretch: stretchPlot(k.Worst),
		}
		byName := map[string]int64{}
		for id, n := range k.ByLimit {
			byName[p.limitName(id)] += n
		}
		row.Limits = largest(byName, maxLimits)
		for _, o := range p.study.Outcomes[1:] {
			row.Others = append(row.Others, namedCount{Name: o.Name, Count: o.ByKey[k.Key]})
		}
		if !p.Hidden {
			row.addBreakdown("By route", routesOf(k))
			row.addBreakdown("By user agent", k.Agents)
		}
		p.Keys = append(p.Keys, row)
	}
}

// routesOf returns the key's routes, or its folders if no route has a fifth of the requests, which
// is typical of routes that contain IDs.
func routesOf(k *replay.KeyStudy) replay.Frequent {
	if top := largest(k.Routes.Counts, 1); len(top) > 0 && 5*top[0].Count >= k.Admitted+k.Denied {
		return k.Routes
	}
	return k.Folders
}

func (r *keyRow) addBreakdown(title string, f replay.Frequent) {
	parts, rest := largest(f.Counts, maxParts), r.Requests
	if len(parts) == 0 {
		return
	}
	for _, p := range parts {
		rest -= p.Count
	}
	if rest > 0 {
		parts = append(parts, namedCount{Name: "all others", Count: rest})
	}
	for i := range parts {
		parts[i].Width = max(100*parts[i].Count/r.Requests, 1)
	}
	r.Breakdowns = append(r.Breakdowns, breakdown{title, parts, f.Inexact})
}

type outcomeRow struct {
	*replay.Outcome
	Numbers        string // description of the limit, if there is only one
	Requests, Keys int64
	Added, Spared  int64 // keys denied only by this variant, and only by the first
	MostAdded      []namedCount
	When           plot
}

func (p *page) addOutcomes() {
	top := int64(0)
	for _, o := range p.study.Outcomes {
		highest, _ := peak(o.Timeline, denied)
		top = max(top, highest)
	}
	given := p.study.Outcomes[0].ByKey
	for _, o := range p.study.Outcomes {
		added := maps.Clone(o.ByKey)
		maps.DeleteFunc(added, func(key string, _ int64) bool { return given[key] > 0 })
		row := outcomeRow{
			Outcome: o, Requests: o.Admitted + o.Denied, Keys: int64(len(o.ByKey)), When: deniedPlot(o.Timeline, top),
			Added: int64(len(added)), Spared: int64(len(given) + len(added) - len(o.ByKey)),
			MostAdded: p.mostDenied(added, 3),
		}
		if limits := slices.Collect(maps.Values(limitsOf(o.Variant))); len(limits) == 1 {
			row.Numbers = limits[0]
		}
		p.Outcomes = append(p.Outcomes, row)
	}
}

type limitRow struct {
	Name, Numbers string
	Denied, Keys  int64
	Most          []namedCount
	When          plot
}

func (p *page) addLimits() {
	numbers := limitsOf(p.study.Outcomes[0].Variant)
	for id := range p.study.Limits {
		if id.Limit == "" {
			numbers[id] = "denied without a limit, e.g. for a missing key"
		} else if numbers[id] == "" {
			numbers[id] = "from a tier or an override"
		}
	}
	denials := func(id replay.LimitID) *replay.Denials { return cmp.Or(p.study.Limits[id], &replay.Denials{}) }
	ids := slices.SortedFunc(maps.Keys(numbers), func(a, b replay.LimitID) int {
		return cmp.Or(cmp.Compare(denials(b).Denied, denials(a).Denied),
			cmp.Compare(a.Policy, b.Policy), cmp.Compare(a.Limit, b.Limit))
	})
	for _, id := range ids[:min(len(ids), maxLimits)] {
		d := denials(id)
		p.Limits = append(p.Limits, limitRow{
			Name: p.limitName(id), Numbers: numbers[id], Denied: d.Denied, Keys: int64(len(d.ByKey)),
			Most: p.mostDenied(d.ByKey, 1), When: deniedPlot(d.Timeline, 0),
		})
	}
	p.MoreLimits = int64(len(ids) - len(p.Limits))
}

// limitName returns a name such as "tenant:minute", or just "login" if the policy and the limit
// share that name. A limit that does not come from a policy file is named by its rate.
func (p *page) limitName(id replay.LimitID) string {
	set := p.study.Outcomes[0].Set
	if pol, err := set.Policy(id.Policy); err == nil && set.Text() == "" && len(pol.Limits) == 1 {
		return policy.FormatRate(pol.Limits[0].Limit)
	}
	if id.Limit == "" || id.Limit == id.Policy {
		return id.Policy
	}
	return id.Policy + ":" + id.Limit
}

// limitsOf describes the limits of the policies that may apply.
func limitsOf(v replay.Variant) map[replay.LimitID]string {
	names := v.Set.Names()
	if p, err := v.Set.Policy(v.Policy); err == nil {
		names = append([]string{p.Name}, p.Together()...)
	}
	all := map[replay.LimitID]string{}
	for _, name := range names {
		p, _ := v.Set.Policy(name) // the name comes from the set
		for i, l := range p.Limits {
			all[replay.LimitID{Policy: name, Limit: l.Name}] = describe(p, i)
		}
	}
	return all
}

func describe(p *policy.Policy, i int) string {
	text := p.LimitText(i) + ", shared by all"
	if len(p.Key) > 0 {
		text = p.LimitText(i) + ", per " + strings.Join(p.Key, " and ")
	}
	switch l := p.Limits[i]; {
	case l.InFlight:
		text += "; a log does not show requests in flight"
	case l.Unit != "" && l.Unit != policy.Requests:
		text += "; counts " + l.Unit + ", which a log does not have"
	case l.Shadow:
		text += "; in shadow mode, so it never denies"
	case len(p.Overrides) > 0:
		text += "; some keys have overrides"
	}
	return text
}
