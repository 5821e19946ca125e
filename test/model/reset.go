package model

import "time"

// Reset clears the usage of a request's key under its policy, in all windows of the limit with a name, or
// of all limits if that is empty. It reports whether there was any. Slots, credits, request IDs and the bill stay.
// A reservation keeps its amounts, so its settlement charges only an excess.
func (m *Model) Reset(r Request, name string) (cleared bool) {
	r, _ = m.identify(r)
	k := m.config.find(r.Policy).keyOf(r)
	for id, counters := range m.usage {
		if id.policy != k.policy || id.value != k.value || name != "" && id.name != name {
			continue
		}
		for _, c := range counters {
			if c.limit.InFlight == 0 && !c.limit.Prepaid && !c.isAtMost(rat(0)) {
				c.least = rat(0)
				c.most = rat(0)
				c.charges = nil
				m.resets[id], cleared = m.now, true
			}
		}
	}
	cleared = m.liftPause(k) || cleared
	return m.liftBan(k) || cleared
}

// wasReset reports whether a reset has cleared a charge, which is then not refunded.
func (m *Model) wasReset(id limitID, charged time.Time) bool { return m.resets[id].After(charged) }
