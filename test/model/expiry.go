package model

import (
	"cmp"
	"slices"
	"time"
)

// A schedule has the permanent override of a key, and the temporary changes on top of it.
type schedule struct {
	permanent Layer
	changes   []temporaryChange // in the order in which they were made
	config    Config            // under which the last change was made
}

type temporaryChange struct {
	Layer
	until time.Time
}

// StoreUntil is Store for a change that ends at a time, or never if that is zero. It replaces the
// temporary changes that set nothing else than it does. The zero Layer removes everything.
func (m *Model) StoreUntil(policy, value string, layer Layer, until time.Time) {
	k := key{policy, value}
	s := m.schedules[k]
	s.changes = slices.DeleteFunc(s.changes, func(c temporaryChange) bool { return layer.isZero() || layer.restates(c.Layer) })
	s.config = m.config
	if until.IsZero() {
		s.permanent = m.config.merge(policy, s.permanent, layer)
	} else {
		s.changes = append(s.changes, temporaryChange{layer, until})
	}
	m.follow(k, s, m.now)
}

// EndTemporary ends the temporary changes of a key now.
func (m *Model) EndTemporary(policy, value string) {
	s := m.schedules[key{policy, value}]
	s.changes = nil
	m.follow(key{policy, value}, s, m.now)
}

// endOverrides ends the temporary changes whose time has come, each at its own time.
func (m *Model) endOverrides() {
	for k, s := range m.schedules {
		for len(s.changes) > 0 {
			end := slices.MinFunc(s.changes, func(a, b temporaryChange) int { return a.until.Compare(b.until) }).until
			if end.After(m.now) {
				break
			}
			s.changes = slices.DeleteFunc(s.changes, func(c temporaryChange) bool { return c.until.Equal(end) })
			m.follow(k, s, end)
			m.expired = m.now
		}
	}
}

// follow gives a key the override that a schedule prescribes, as of a time.
func (m *Model) follow(k key, s schedule, since time.Time) {
	layer := s.permanent
	for _, c := range s.changes {
		layer = s.config.merge(k.policy, layer, c.Layer)
	}
	m.schedules[k] = s
	m.replaceStored(k.policy, k.value, layer, since)
}

func (layer Layer) isZero() bool { return layer.Tier == "" && len(layer.Limits) == 0 }

// restates reports whether the layer sets a tier if other does, and every limit that other names.
func (layer Layer) restates(other Layer) bool {
	isNew := func(l Limit) bool { return index(layer.Limits, l.Name) < 0 }
	return (other.Tier == "" || layer.Tier != "") && !slices.ContainsFunc(other.Limits, isNew)
}

// relief returns the time until the end of a temporary override relaxes the limit of d, so that all demands
// of its key can fit. It returns 0 if none does.
func (m *Model) relief(d demand, all []demand) (soonest time.Duration) {
	p, s := m.config.find(d.id.policy), m.schedules[key{d.id.policy, d.id.value}]
	limitsAt := func(t time.Time) []Limit {
		layer := s.permanent
		for _, c := range s.changes {
			if c.until.After(t) {
				layer = s.config.merge(p.Name, layer, c.Layer)
			}
		}
		return p.limitsFor(d.id.value, d.tier, layer)
	}
	for _, c := range s.changes {
		now, then := limitsAt(m.now), limitsAt(c.until)
		neverFits := func(o demand) bool {
			i := index(then, o.id.name)
			return o.id.policy == p.Name && i >= 0 && !o.limit.Prepaid && o.cost > then[i].capacity()
		}
		i := index(then, d.id.name)
		relaxed := i < 0 || !hasWindow(now, then[i]) || then[i].capacity() > d.limit.capacity() ||
			then[i].rate().Cmp(d.limit.rate()) > 0
		if wait := c.until.Sub(m.now); relaxed && !slices.ContainsFunc(all, neverFits) {
			soonest = min(cmp.Or(soonest, wait), wait)
		}
	}
	return soonest
}

// boundRetry makes a denial wait no longer than the overrides that cause it. If other limits deny too, the
// answer may name the expiry or their wait.
func (m *Model) boundRetry(a *Answer) {
	var soonest, latest time.Duration
	for _, d := range a.Limits {
		if !d.denies {
			continue
		}
		relief, room := m.relief(d, a.Limits), d.limit.capacity()-d.cost
		wait := relief
		switch {
		case room < 0 && relief == 0, d.limit.Prepaid:
			return
		case d.limit.InFlight > 0:
			wait = slotRetry
		case room >= 0:
			wait = d.timeUntil(d.most, room)
		}
		if relief > 0 && relief <= wait {
			wait = relief
			soonest = min(cmp.Or(soonest, relief), relief)
		}
		latest = max(latest, wait)
	}
	if soonest > 0 {
		a.Never = false
		a.RetryAfter, a.LatestRetry = min(cmp.Or(a.RetryAfter, soonest), soonest), latest
	}
}
