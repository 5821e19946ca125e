package model

import (
	"slices"
	"time"
)

// banLeft returns the rest of the ban of a demand's key. Concurrency limits have no bans, and neither
// has a policy while it lacks BlockFor, or has a limit that is off.
func (m *Model) banLeft(d demand) time.Duration {
	if d.limit.InFlight > 0 || m.config.find(d.id.policy).BlockFor == 0 || m.hasOff(d.id.policy) {
		return 0
	}
	return max(m.bans[key{d.id.policy, d.id.value}].Sub(m.now), 0)
}

// liftBan ends the ban of a key, and reports whether it had one.
func (m *Model) liftBan(k key) bool {
	if m.config.find(k.policy).BlockFor == 0 || !m.bans[k].After(m.now) {
		return false
	}
	delete(m.bans, k)
	return true
}

// admit is decide for a new request, which a ban denies. A banned request asks for no slot, and starts
// no further ban. Otherwise, if mayBan is set, each key that exceeds a limit is banned.
func (m *Model) admit(valid bool, demands []demand, mayBan bool) Answer {
	if slices.ContainsFunc(demands, func(d demand) bool { return m.banLeft(d) > 0 }) {
		demands, mayBan = slices.DeleteFunc(demands, func(d demand) bool { return d.limit.InFlight > 0 }), false
	}
	a := m.decide(valid, demands)
	m.holdBack(&a)
	for _, d := range a.Limits {
		neverFits := func(o demand) bool { return o.id.policy == d.id.policy && o.cost > o.limit.capacity() }
		blockFor := m.config.find(d.id.policy).BlockFor
		if m.hasOff(d.id.policy) {
			continue
		}
		if mayBan && !m.spares(d) && blockFor > 0 && d.denies && d.limit.InFlight == 0 && !slices.ContainsFunc(a.Limits, neverFits) {
			m.bans[key{d.id.policy, d.id.value}] = m.now.Add(blockFor)
		}
	}
	for _, d := range a.Limits {
		if left := m.banLeft(d); left > 0 {
			a.Allowed, a.Banned = false, append(a.Banned, d.id.policy)
			if !a.Never {
				a.RetryAfter, a.LatestRetry = max(a.RetryAfter, left), max(a.LatestRetry, left)
			}
		}
	}
	return a
}
