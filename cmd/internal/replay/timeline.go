package replay

import "time"

// Timeline counts decisions over time, in slots of equal length. The zero Timeline has no slots.
type Timeline struct {
	// Start is when the first slot begins: a whole multiple of Slot, in UTC.
	Start time.Time
	// Slot is how long each slot lasts: a round time, at least a second.
	Slot time.Duration
	// Slots are the counts, first to last, 1 to 30 of them; in a Study up to 120.
	Slots []SlotCount
}

// SlotCount is what was decided, in one slot or for one key.
type SlotCount struct{ Admitted, Denied int64 }

const (
	maxSlots = 30
	day      = 24 * time.Hour
)

// rounds are the lengths that a slot may have; beyond the last they double. Each is at most twice the one before, so
// that a long log has 15 slots or more.
var rounds = [...]time.Duration{
	time.Second, 2 * time.Second, 3 * time.Second, 5 * time.Second, 10 * time.Second, 15 * time.Second, 30 * time.Second,
	time.Minute, 2 * time.Minute, 3 * time.Minute, 5 * time.Minute, 10 * time.Minute, 15 * time.Minute, 30 * time.Minute,
	time.Hour, 2 * time.Hour, 3 * time.Hour, 4 * time.Hour, 6 * time.Hour, 12 * time.Hour,
	day, 2 * day, 4 * day, 7 * day, 14 * day, 28 * day,
}

// newTimeline returns the empty timeline with the shortest slots that reach from first to last.
func newTimeline(first, last time.Time) Timeline { return timelineOf(first, last, maxSlots) }

// timelineOf is newTimeline with another bound on the number of slots.
func timelineOf(first, last time.Time, most int) Timeline {
	length := rounds[0]
	for i := 1; ; i++ {
		start := first.Truncate(length)
		if n := last.Sub(start)/length + 1; int64(n) <= int64(most) {
			return Timeline{Start: start, Slot: length, Slots: make([]SlotCount, n)}
		}
		if i < len(rounds) {
			length = rounds[i]
		} else {
			length *= 2
		}
	}
}

// slot returns the slot that at, which lies between first and last, falls into.
func (t *Timeline) slot(at time.Time) *SlotCount { return &t.Slots[at.Sub(t.Start)/t.Slot] }

// counts are decisions by time as they come in, when it is not known yet how long the log is: in slots that are short
// enough for any Timeline, and few.
type counts struct {
	start time.Time
	unit  int // of units
	slots []SlotCount
}

// units are the lengths of those slots. Beyond maxCounts of one length, a Timeline has slots that are whole multiples
// of the next.
var units = [...]time.Duration{time.Second, time.Minute, time.Hour, day}

const maxCounts = 900

// at returns the slot that at falls into, which is no earlier than the first that was asked for. It is valid until the
// next call.
func (c *counts) at(at time.Time) *SlotCount {
	if c.slots == nil {
		c.start = at.Truncate(units[0])
	}
	i := int(at.Sub(c.start) / units[c.unit])
	for i >= maxCounts && c.unit < len(units)-1 {
		c.coarsen()
		i = int(at.Sub(c.start) / units[c.unit])
	}
	if i >= len(c.slots) {
		c.slots = append(c.slots, make([]SlotCount, i+1-len(c.slots))...)
	}
	return &c.slots[i]
}

// coarsen goes over to slots of the next length.
func (c *counts) coarsen() {
	old := *c
	c.unit++
	c.start, c.slots = old.start.Truncate(units[c.unit]), make([]SlotCount, 0, maxCounts)
	for i, s := range old.slots {
		c.at(old.start.Add(time.Duration(i) * units[old.unit])).add(s)
	}
}

func (s *SlotCount) add(other SlotCount) {
	s.Admitted += other.Admitted
	s.Denied += other.Denied
}

// timeline returns the counts in a Timeline from first to last.
func (c *counts) timeline(first, last time.Time) Timeline {
	if first.IsZero() {
		return Timeline{}
	}
	line := newTimeline(first, last)
	for i, s := range c.slots {
		line.slot(c.start.Add(time.Duration(i) * units[c.unit])).add(s)
	}
	return line
}
