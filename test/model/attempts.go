package model

import "slices"

// Attempt is Reserve for a request that is cancelled unless it fails. Its denial bans no key that has an
// open reservation.
func (m *Model) Attempt(r Request, o ReserveOptions) (*Reservation, Answer) {
	m.attempting = true
	defer func() { m.attempting = false }()
	return m.Reserve(r, o)
}

// spares reports whether the current request is an attempt that must not ban the key of a demand.
func (m *Model) spares(d demand) bool {
	isOfKey := func(h *holding) bool {
		return h.id.policy == d.id.policy && h.id.value == d.id.value && h.limit.InFlight == 0
	}
	return m.attempting && slices.ContainsFunc(m.reservations, func(r *Reservation) bool {
		return !r.closed && m.now.Before(r.ends) && slices.ContainsFunc(r.held, isOfKey)
	})
}
