package model

import "time"

// A Notification reports that a key has reached a percentage of a quota. Each is sent once, and again
// after a reset.
type Notification struct {
	Policy, Limit, Key string
	Percent            int64
	Period             string // "day" or "month"
	Ends               time.Time
	Quota              int64
	Reset              time.Time // the latest in the period
}

// nearlyUsed is the percentage of a quota from which a denial counts as having used it up.
const nearlyUsed = 90

// reached returns the notifications for a usage of a limit, in its current window. If denied is set, a request
// that the quota could admit in another period does not fit.
func (m *Model) reached(id limitID, l Limit, percents []int64, used int64, denied bool) (all []Notification) {
	if denied && 100*used >= nearlyUsed*l.capacity() {
		used = max(used, l.capacity())
	}
	var reset time.Time
	if l.expiry(m.resets[id]).After(m.now) {
		reset = m.resets[id]
	}
	for _, percent := range percents {
		if l.Quota != "" && 100*used >= percent*l.capacity() {
			all = append(all, Notification{
				id.policy, id.name, id.value, percent, l.kind(), l.expiry(m.now), l.capacity(), reset,
			})
		}
	}
	return all
}

// finalUsage bounds the usage of a limit without open reservations, which thresholds are compared with, from
// now until a later time. The bounds differ if a reservation expires, or is from another period or window.
func (m *Model) finalUsage(id limitID, until time.Time) (least, most int64) {
	c := m.usage[id][0]
	least, most = ceil(c.least), ceil(c.most)
	for _, r := range m.reservations {
		for _, h := range r.held {
			if r.closed || h.id != id || h.total == 0 {
				continue
			}
			least -= h.total
			abandoned := r.begun && until.After(r.ends.Add(settleWithin))
			inWindow := len(m.usage[id]) == 1 && h.windows[0].sameWindow(c.limit)
			if !abandoned && inWindow && c.limit.expiry(h.charges[0].at).After(m.now) && !m.wasReset(id, h.charges[0].at) {
				most -= h.total
			}
		}
	}
	return least, most
}
