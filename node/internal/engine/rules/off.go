package rules

import (
	"strings"
	"sync/atomic"
	"time"

	"github.com/drossel-dev/drossel/bucket"
	"github.com/drossel-dev/drossel/bucket/policy"
)

// A Switch stands for one command that has turned limits off, for as long as they stay off.
type Switch struct {
	// WouldDeny counts the requests that this node has admitted only because of the switch.
	WouldDeny atomic.Uint64
}

// switches maps the names that are off to their Switch. The empty name stands for all limits.
type switches map[string]*Switch

// SetOff turns the limits of the given names off, and all others on. The empty name stands for all
// limits. No Set is rebuilt, so buckets, leases and caches stay valid. Calls must not overlap.
func (b *Builder) SetOff(names []string) {
	if len(names) == 0 {
		b.off.Store(nil)
		return
	}
	previous, next := b.off.Load(), make(switches)
	for _, name := range names {
		next[name] = new(Switch)
		if previous != nil && (*previous)[name] != nil {
			next[name] = (*previous)[name]
		}
	}
	b.off.Store(&next)
}

// AnyOff reports whether some limit may be off.
func (b *Builder) AnyOff() bool { return b.off.Load() != nil }

// WouldDeny returns Switch.WouldDeny for each name that is off, or nil if there is none.
func (b *Builder) WouldDeny() map[string]uint64 {
	all := b.off.Load()
	if all == nil {
		return nil
	}
	counts := make(map[string]uint64, len(*all))
	for name, s := range *all {
		counts[name] = s.WouldDeny.Load()
	}
	return counts
}

// Off describes which limits of a plan are off. The zero value means none.
type Off struct {
	// Switch is nil unless one covers the plan's name. Even then, all of its limits may stay on.
	Switch *Switch
	// Quotas has a bit for each limit that is off and counts everything. Rates has one for each other
	// limit that is off, including concurrency limits.
	Quotas, Rates uint16
	// All is set if no limit of the plan stays on.
	All bool
}

// Limits returns a bit for each limit that is off.
func (o Off) Limits() uint16 { return o.Quotas | o.Rates }

// Has reports whether the limit with the given index is off.
func (o Off) Has(limit int) bool { return o.Limits()&(1<<limit) != 0 }

// Off returns the limits of the plan that are off now.
func (p *Plan) Off() Off {
	if all := p.builder.off.Load(); all != nil {
		return p.offUnder(*all)
	}
	return Off{}
}

func (p *Plan) offUnder(all switches) (o Off) {
	if p.staysOn() {
		return o
	}
	named := all[p.Name]
	if named == nil && !p.Inline { // it may have been renamed while it was off
		named = all[p.Policy.StoredName()]
	}
	o.Switch = named
	if named == nil && !p.pacesOutgoingCalls() {
		o.Switch = all[""]
	}
	if o.Switch == nil {
		return o
	}
	o.All = true
	for i := range p.Limits {
		switch l := &p.Limits[i]; {
		case !p.Inline && p.Policy.Lacks(i):
		case l.Credits, deniesAll(l), named == nil && needsName(l):
			o.All = false
		case IsQuota(l):
			o.Quotas |= 1 << i
		default:
			o.Rates |= 1 << i
		}
	}
	return o
}

// IsQuota reports whether a limit counts a calendar period or a lifetime, and is not a balance.
func IsQuota(l *policy.Limit) bool {
	return !l.InFlight && !l.Credits && (l.Algorithm == bucket.CalendarWindow || l.NeverRefills())
}

// staysOn reports whether no switch applies to the plan: it limits an access token or invalid API keys, or
// is in shadow mode anyway.
func (p *Plan) staysOn() bool {
	if p.Inline {
		return p.Name == TokenRates
	}
	return p.Rule == nil || p.Rule.LimitsInvalidKeys()
}

// LimitsInvalidKeys reports whether the rule's policy is the limit on invalid API keys.
func (r *Rule) LimitsInvalidKeys() bool {
	keys := r.Set.Policies.APIKeys()
	return keys != nil && keys.Invalid == r.Policy.Name
}

// deniesAll reports whether a limit is 0. That withholds access, as a block does, so no switch lifts it.
func deniesAll(l *policy.Limit) bool { return l.Capacity() == 0 && !l.Learned }

// needsName reports whether a limit guards money or a backend, so that only its name turns it off.
func needsName(l *policy.Limit) bool {
	return l.Learned || l.Unit == policy.Price || strings.HasSuffix(l.Unit, "tokens")
}

// pacesOutgoingCalls reports whether the plan keeps calls within the limit of another service. Requests do not
// say so. But only such policies are pausable, and the inline limits of package pace and of its counterparts in
// the other clients have a form of their own: their periods include a margin.
func (p *Plan) pacesOutgoingCalls() bool {
	if !p.Inline {
		return p.Pausable
	}
	switch l := &p.window.form.limit; l.Algorithm {
	case bucket.SlidingWindow:
		isCutShort := l.Per+time.Microsecond == firstClassEnd<<policy.PeriodClass(*l)
		return hasMargin(l.Per, windowMargin) || isCutShort
	case bucket.Pacer:
		return hasMargin(l.Per, turnMargin)
	}
	return false
}

// These constants must match those of package pace.
const (
	windowMargin, turnMargin = 7, 8 // in percent of at most maxStretched
	maxStretched             = 20 * time.Second
	firstClassEnd            = 125 * time.Millisecond
)

// hasMargin reports whether a period results from adding a margin to whole seconds, or to whole
// milliseconds if it is short.
func hasMargin(period, percent time.Duration) bool {
	if longest := maxStretched / 100 * percent; period > maxStretched+longest {
		return (period-longest)%time.Second == 0
	}
	return period%(time.Millisecond/100*(100+percent)) == 0
}
