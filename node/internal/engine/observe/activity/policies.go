package activity

import (
	"sync"
	"time"

	"github.com/drossel-dev/drossel/bucket/policy"
	"github.com/drossel-dev/drossel/node/internal/base/distinct"
	"github.com/drossel-dev/drossel/node/internal/engine/rules"
	"github.com/drossel-dev/drossel/node/overview"
)

// period is how far back the evidence reaches at least.
const period = 15 * time.Minute

// The indexes of a tally.
const (
	enforced = iota
	shadow
	charges
	denied
	wouldDeny
	unlimited
	missingKey
	checkOnly
	degraded
	overridden
	refunds
	reservations
	settlements
	noSubject
	unitCosts // admissions that cost one request, and are not in the totals of their limits
	figures
)

type tally [figures]uint64

func tallyOf(c *rules.Counts) (t tally) {
	for by := range rules.Unreported + 1 {
		admissions, denials := c.Sum(by)
		switch by {
		case rules.ByShadow:
			t[shadow] = admissions + denials
			t[wouldDeny] = denials
		case rules.Unreported:
			t[charges] = admissions
			t[enforced] += denials // by another policy
		case rules.ByFallback:
			t[degraded] = admissions + denials
			fallthrough
		default:
			t[enforced] += admissions + denials
			t[denied] += denials
			t[unitCosts] += admissions
		}
	}
	t[unlimited] = c.Unlimited.Load()
	t[missingKey] = c.MissingKey.Load()
	t[checkOnly] = c.CheckOnly.Load()
	t[overridden] = c.Overridden()
	t[refunds] = c.Refunds.Load()
	t[reservations] = c.Reservations.Load()
	t[settlements] = c.Settlements.Load()
	t[noSubject] = c.NoSubject.Load()
	t[unitCosts] -= c.Itemized.Load()
	return t
}

// A baseline has the counts at the start of a period, and the keys of the period before.
type baseline struct {
	at      time.Time
	tallies map[*rules.Counts]tally
	keys    map[*rules.Counts]distinct.Sketch
	limits  map[*rules.Denials]LimitCounts
}

// Policies tracks the requests of each policy in the current period and the one before. Call Restart
// first. It is safe for concurrent use.
type Policies struct {
	// Models, if set before Restart, has the same periods.
	Models *Models

	mu                sync.Mutex
	counters          *rules.Counters
	set               *policy.Set
	previous, current baseline
}

// Restart discards the evidence if the policies have changed. The same ones may be activated again when a
// node joins.
func (p *Policies) Restart(now time.Time, set *policy.Set, counters *rules.Counters) {
	p.mu.Lock()
	defer p.mu.Unlock()
	isSame := set == p.set || (set.Text() != "" && set.Text() == p.set.Text())
	p.set = set
	if isSame && p.counters != nil {
		return
	}
	p.counters = counters
	p.startPeriod(now)
	p.current.keys = nil
	p.Models.startPeriod() // a second time, so that both periods are empty
	p.previous = p.current
}

// Tick starts the next period if it is due.
func (p *Policies) Tick(now time.Time) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if now.Sub(p.current.at) >= period {
		p.startPeriod(now)
	}
}

func (p *Policies) startPeriod(now time.Time) {
	p.previous = baseline{at: p.current.at, tallies: p.current.tallies, limits: p.current.limits}
	p.Models.startPeriod()
	p.current = baseline{
		now, make(map[*rules.Counts]tally), make(map[*rules.Counts]distinct.Sketch), make(map[*rules.Denials]LimitCounts),
	}
	p.each(func(_ string, _ bool, c *rules.Counts) {
		if t := tallyOf(c); t != (tally{}) {
			p.current.tallies[c] = t
			p.current.keys[c] = c.Keys().Drain()
			for _, d := range c.Limits {
				p.current.limits[d] = limitCountsOf(d)
			}
		}
	})
}

func (p *Policies) each(visit func(name string, inline bool, c *rules.Counts)) {
	for name, c := range p.counters.All() {
		visit(name, false, c)
	}
	for name, n := range p.counters.Inline.All() {
		if name != rules.TokenRates {
			visit(name, true, &n.Counts)
		}
	}
	visit(rules.OtherInline, true, &p.counters.Inline.Other)
}

// A Line is the evidence of one node about one policy. Its Keys are still a Sketch.
type Line struct {
	overview.PolicyActivity
	Sketch distinct.Sketch `json:"sketch,omitempty"`
	// ByLimit lacks UnitCosts, the admissions that have cost one request in each enforced limit.
	ByLimit   map[string]LimitCounts `json:"by_limit,omitempty"`
	UnitCosts int64                  `json:"unit_costs,omitempty"`
}

// Lines returns the policies that have had requests and all named rates in code, and the time that their
// counts cover.
func (p *Policies) Lines(now time.Time) (lines []Line, covered time.Duration) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.each(func(name string, inline bool, c *rules.Counts) {
		t := tallyOf(c)
		for i, before := range p.previous.tallies[c] {
			t[i] -= before
		}
		if keys := p.set.APIKeys(); keys != nil && keys.Invalid == name {
			t[charges] = 0 // these are the checks of valid keys
		}
		// One request may be counted by the enforced limits, by those in shadow mode, and when it is charged.
		matched := max(t[enforced], t[shadow], t[charges]) + t[unlimited] + t[missingKey]
		if matched+t[settlements] == 0 && (!inline || name == rules.OtherInline) {
			return
		}
		var keys distinct.Counter
		keys.Merge(p.current.keys[c])
		keys.Merge(c.Keys().Sketch())
		lines = append(lines, Line{overview.PolicyActivity{
			Policy: name, Inline: inline, Matched: matched, Denied: t[denied], WouldDeny: t[wouldDeny],
			Unlimited: t[unlimited], MissingKey: t[missingKey], CheckOnly: t[checkOnly], Degraded: t[degraded],
			Overridden: min(t[overridden], matched), Refunds: t[refunds],
			Reservations: t[reservations], Settlements: t[settlements], NoSubject: t[noSubject],
		}, keys.Sketch(), p.limitsOf(c), int64(t[unitCosts])})
	})
	return lines, now.Sub(p.previous.at)
}

// Add adds the evidence of another node.
func (l *Line) Add(other *Line) {
	l.Matched += other.Matched
	l.Denied += other.Denied
	l.WouldDeny += other.WouldDeny
	l.Unlimited += other.Unlimited
	l.MissingKey += other.MissingKey
	l.CheckOnly += other.CheckOnly
	l.Degraded += other.Degraded
	l.Overridden += other.Overridden
	l.Refunds += other.Refunds
	l.Reservations += other.Reservations
	l.Settlements += other.Settlements
	l.NoSubject += other.NoSubject
	l.UnitCosts += other.UnitCosts
	l.addLimits(other.ByLimit)
	var keys distinct.Counter
	keys.Merge(l.Sketch)
	keys.Merge(other.Sketch)
	l.Sketch = keys.Sketch()
	l.Keys = min(l.Sketch.Count(), l.Matched)
}
