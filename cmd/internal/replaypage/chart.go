package replaypage

import (
	"fmt"
	"math"
	"strconv"
	"strings"
	"time"

	"github.com/drossel-dev/drossel/bucket/policy"
	"github.com/drossel-dev/drossel/cmd/internal/replay"
)

// plot draws a timeline in a box that is one unit wide for each slot and 100 high. The box is stretched to the page; labels are
// outside of it, so that they keep their size on a phone.
type plot struct {
	replay.Timeline
	Meaning          string // for screen readers
	Top              int64  // the count at the upper edge
	Admitted, Denied string // paths; Admitted is drawn over Denied
	Limit            string // the label of a line, if there is one
	LimitAt          float64
}

func admitted(s replay.SlotCount) int64 { return s.Admitted }
func denied(s replay.SlotCount) int64   { return s.Denied }
func asked(s replay.SlotCount) int64    { return s.Admitted + s.Denied }

// peak returns the highest count, and the first slot that has it.
func peak(t replay.Timeline, count func(replay.SlotCount) int64) (most int64, slot int) {
	for i, s := range t.Slots {
		if count(s) > most {
			most, slot = count(s), i
		}
	}
	return most, slot
}

func slotStart(t replay.Timeline, i int) time.Time { return t.Start.Add(time.Duration(i) * t.Slot) }

// roundUp returns a round number of at least n whose half is whole.
func roundUp(n int64) int64 {
	for scale := int64(1); ; scale *= 10 {
		for _, step := range []int64{2, 4, 6, 8, 10, 12, 16} {
			if step*scale >= n {
				return step * scale
			}
		}
	}
}

// steps returns the outline of bars. A count above 0 is never too low to be seen.
func steps(t replay.Timeline, top int64, count func(replay.SlotCount) int64) string {
	var path strings.Builder
	path.WriteString("M0 100")
	for _, s := range t.Slots {
		height := 0.0
		if n := count(s); n > 0 {
			height = max(100*float64(n)/float64(top), 3)
		}
		fmt.Fprintf(&path, "V%.3gh1", 100-height)
	}
	return path.String() + "V100"
}

func admittedPlot(t replay.Timeline) plot {
	most, slot := peak(t, admitted)
	return plot{Timeline: t, Top: roundUp(most), Admitted: steps(t, roundUp(most), admitted), Meaning: meaning("Admitted", t, most, slot)}
}

// deniedPlot reaches up to at least top, so that several can have one scale.
func deniedPlot(t replay.Timeline, top int64) plot {
	most, slot := peak(t, denied)
	top = roundUp(max(top, most))
	return plot{Timeline: t, Top: top, Denied: steps(t, top, denied), Meaning: meaning("Denied", t, most, slot)}
}

// stretchPlot stacks denied requests on admitted ones, and draws the rate of the limit if it is known.
func stretchPlot(s replay.Stretch) plot {
	t := s.Timeline
	most, slot := peak(t, asked)
	p := plot{Timeline: t, Top: roundUp(most), Meaning: meaning("Requests", t, most, slot)}
	p.Admitted, p.Denied = steps(t, p.Top, admitted), steps(t, p.Top, asked)
	if s.Limit.Count > 0 {
		if at := 100 * float64(s.Limit.Count) * t.Slot.Seconds() / s.Limit.Per.Seconds() / float64(p.Top); at <= 100 {
			p.Limit, p.LimitAt = policy.FormatLimit(s.Limit), math.Round(100-at)
		}
	}
	return p
}

func meaning(what string, t replay.Timeline, most int64, slot int) string {
	if most == 0 {
		return what + ": none"
	}
	return fmt.Sprintf("%s: at most %s in %s, from %s", what, number(most), length(t.Slot), instant(slotStart(t, slot)))
}

// Scale labels the top, the middle and the bottom.
func (p plot) Scale() []string { return []string{short(p.Top), short(p.Top / 2), "0"} }

// short writes a round number in few characters: 1.2k.
func short(n int64) string {
	switch {
	case n >= 1e6:
		return fmt.Sprintf("%gM", float64(n)/1e6)
	case n >= 1e3:
		return fmt.Sprintf("%gk", float64(n)/1e3)
	}
	return number(n)
}

// Tips are the figures of each slot.
func (p plot) Tips() (all []string) {
	for i, s := range p.Slots {
		all = append(all, fmt.Sprintf("%s: %s admitted, %s denied", instant(slotStart(p.Timeline, i)), number(s.Admitted), number(s.Denied)))
	}
	return all
}

// tick is a label of the time axis, At per cent from the left.
type tick struct {
	At   float64
	Text string
}

// Ticks are at most four round times: as many as fit on a phone.
func (p plot) Ticks() (all []tick) {
	whole := time.Duration(len(p.Slots)) * p.Slot
	step, layout := tickStep(whole / 4)
	for at := p.Start.Truncate(step); at.Sub(p.Start) < whole-whole/10; at = at.Add(step) {
		text := at.Format(layout)
		if step < day && at.Equal(at.Truncate(day)) {
			text = at.Format("2 Jan")
		}
		if !at.Before(p.Start) {
			all = append(all, tick{math.Round(1000*at.Sub(p.Start).Seconds()/whole.Seconds()) / 10, text})
		}
	}
	return all
}

func tickStep(least time.Duration) (step time.Duration, layout string) {
	for _, unit := range []struct {
		length time.Duration
		counts []time.Duration
		layout string
	}{
		{time.Second, []time.Duration{1, 2, 5, 10, 15, 30}, time.TimeOnly},
		{time.Minute, []time.Duration{1, 2, 5, 10, 15, 30, 60, 120, 180, 360, 720}, "15:04"},
		{day, []time.Duration{1, 2, 4, 7, 14, 28, 56}, "2 Jan"},
	} {
		for _, n := range unit.counts {
			if n*unit.length >= least {
				return n * unit.length, unit.layout
			}
		}
	}
	return least, "Jan 2006"
}

// bar is one of the distribution of keys. Its Height, in per cent, is logarithmic, or one bar would hide the rest.
type bar struct {
	Label, Count, Meaning, Class string
	Height                       int
}

func shareBars(shares [11]int64) (all []bar) {
	most := int64(1)
	for _, n := range shares {
		most = max(most, n)
	}
	for i, n := range shares {
		b := bar{Label: strconv.Itoa(10 * i), Count: number(n), Height: int(100 * math.Log1p(float64(n)) / math.Log1p(float64(most)))}
		b.Meaning = fmt.Sprintf("%d to %d %% used: %s", 10*i, 10*i+10, counted(n, "key"))
		if n >= 1e6 {
			b.Count = short(n - n%1e5)
		} else if n >= 1e4 {
			b.Count = short(n - n%1e3)
		}
		if i == 10 {
			b.Label, b.Class, b.Meaning = "full", "full", "full: "+counted(n, "key")
		} else if i >= 8 {
			b.Class = "near"
		}
		all = append(all, b)
	}
	return all
}
