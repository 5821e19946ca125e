package replay

import "time"

// Timeline counts decisions over time, in slots of equal length. The zero Timeline has no slots.
type Timeline struct {
	// Start is the start of the first slot, a multiple of Slot in UTC.
	Start time.Time
	// Slot is the length of each slot, a round duration of at least a second.
	Slot time.Duration
	// Slots holds the counts in chronological order: up to 30, or up to 120 in a Study.
	Slots []SlotCount
}

// A SlotCount counts the decisions in one slot or for one key.
type SlotCount struct{ Admitted, Denied int64 }

const (
	maxSlots = 30
	day      = 24 * time.Hour
)

// slotLengths lists the possible slot lengths. Beyond the last, lengths double. Each is at most
// twice the previous one, so a long log has at least 15 slots.
var slotLengths = [...]time.Duration{
	time.Second, 2 * time.Second, 3 * time.Second, 5 * time.Second, 10 * time.Second, 15 * time.Second, 30 * time.Second,
	time.Minute, 2 * time.Minute, 3 * time.Minute, 5 * time.Minute, 10 * time.Minute, 15 * time.Minute, 30 * time.Minute,
	time.Hour, 2 * time.Hour, 3 * time.Hour, 4 * time.Hour, 6 * time.Hour, 12 * time.Hour,
	day, 2 * day, 4 * day, 7 * day, 14 * day, 28 * day,
}

// newTimeline returns an empty timeline that spans first to last with the shortest possible slots.
func newTimeline(first, last time.Time) Timeline { return newTimelineN(first, last, maxSlots) }

// newTimelineN is like newTimeline with at most limit slots.
func newTimelineN(first, last time.Time, limit int) Timeline {
	length := slotLengths[0]
	for i := 1; ; i++ {
		start := first.Truncate(length)
		if n := last.Sub(start)/length + 1; int64(n) <= int64(limit) {
			return Timeline{Start: start, Slot: length, Slots: make([]SlotCount, n)}
		}
		if i < len(slotLengths) {
			length = slotLengths[i]
		} else {
			length *= 2
		}
	}
}

// slot returns the slot that contains at, which must be within the timeline.
func (t *Timeline) slot(at time.Time) *SlotCount { return &t.Slots[at.Sub(t.Start)/t.Slot] }

// A histogram counts decisions over time while the length of the log is still unknown. Its slots
// get coarser as the log grows, but stay fine enough to fill any Timeline.
type histogram struct {
	start time.Time
	unit  int // index into units
	slots []SlotCount
}

// units lists the slot lengths of a histogram. For a log longer than maxCounts slots of one unit,
// the slots of a Timeline are multiples of the next unit.
var units = [...]time.Duration{time.Second, time.Minute, time.Hour, day}

const maxCounts = 900

// at returns the slot that contains at, which must not precede the time of the first call. The
// pointer is valid until the next call.
func (c *histogram) at(at time.Time) *SlotCount {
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

// coarsen switches to the next larger unit.
func (c *histogram) coarsen() {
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

// timeline converts the histogram to a Timeline that spans first to last.
func (c *histogram) timeline(first, last time.Time) Timeline {
	if first.IsZero() {
		return Timeline{}
	}
	line := newTimeline(first, last)
	for i, s := range c.slots {
		line.slot(c.start.Add(time.Duration(i) * units[c.unit])).add(s)
	}
	return line
}
