package model

import "slices"

// Admit is the check that a gateway sends before a request. A policy that charges afterwards needs
// something left in each limit. If the request has a cost in one of them, each is charged at least 1.
func (m *Model) Admit(r Request) Answer {
	r, valid := m.identify(r)
	stated := m.demands(m.config.split(r), false)
	demands := slices.Clone(stated)
	for i, d := range demands {
		if d.after {
			demands[i].cost = max(d.cost, 1)
		}
	}
	if a := m.admit(valid, demands, true); !a.Allowed {
		return a
	}
	for _, d := range demands {
		if slices.ContainsFunc(stated, func(o demand) bool { return o.id.policy == d.id.policy && o.cost > 0 }) {
			m.charge(d.id, d.cost)
		}
	}
	m.book(m.config, r, 1, false)
	return Answer{Allowed: true, Limits: demands}
}
