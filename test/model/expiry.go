package model

import (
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
