package replay

import (
	"fmt"
	"strings"
	"time"
)

// The bars are drawn in ASCII, so the chart needs neither color nor a special font.
const (
	admittedMark = "#"
	deniedMark   = "x"
)

// writeChart draws one row per slot: its time, a stacked bar of admitted and denied requests, and
// the two counts. All bars have the same scale.
func (r *Report) writeChart(b *strings.Builder, width int) {
	peak := int64(0)
	for _, s := range r.Timeline.Slots {
		peak = max(peak, s.Admitted+s.Denied)
	}
	if peak == 0 {
		return
	}
	layout := r.Timeline.layout()
	digits := max(len(fmt.Sprint(peak)), len("admitted"))
	barWidth := width - len(layout) - len(" |") - len("|") - 2*(digits+1)
	fmt.Fprintf(b, "\nrequests over time, %s per row (%s admitted, %s denied; a full bar is %d)\n",
		formatSlot(r.Timeline.Slot), admittedMark, deniedMark, peak)
	fmt.Fprintf(b, "%-*s |0%*d| %*s %*s\n", len(layout), "UTC", barWidth-1, peak, digits, "admitted", digits, "denied")
	for i, s := range r.Timeline.Slots {
		at := r.Timeline.Start.Add(time.Duration(i) * r.Timeline.Slot)
		admitted, denied := barLengths(s, peak, barWidth)
		bar := strings.Repeat(admittedMark, admitted) + strings.Repeat(deniedMark, denied)
		fmt.Fprintf(b, "%s |%-*s| %*d %*d\n", at.Format(layout), barWidth, bar, digits, s.Admitted, digits, s.Denied)
	}
}

// barLengths returns the lengths of a slot's two bar segments, where peak requests fill barWidth
// columns. A non-zero count always gets at least one column. barWidth must be at least 2.
func barLengths(s SlotCount, peak int64, barWidth int) (admitted, denied int) {
	total := s.Admitted + s.Denied
	if total == 0 {
		return 0, 0
	}
	length := scaled(total, peak, barWidth)
	denied = scaled(s.Denied, peak, barWidth)
	switch {
	case s.Admitted == 0 || denied < length:
	case length == 1:
		length = 2
	default:
		denied--
	}
	return length - denied, denied
}

// scaled returns count/peak of barWidth, rounded up.
func scaled(count, peak int64, barWidth int) int {
	return int((count*int64(barWidth) + peak - 1) / peak) // cannot overflow below 2^53 lines
}

// layout returns a time layout that is precise enough for the slot length.
func (t *Timeline) layout() string {
	switch {
	case t.Slot >= day:
		return time.DateOnly
	case t.Slot >= time.Minute:
		return "2006-01-02 15:04"
	}
	return time.DateTime
}

// formatSlot formats a slot length: 30s, 15m, 3h, 2 days.
func formatSlot(d time.Duration) string {
	switch {
	case d == day:
		return "1 day"
	case d > day:
		return fmt.Sprintf("%d days", d/day)
	case d >= time.Hour:
		return fmt.Sprintf("%dh", d/time.Hour)
	case d >= time.Minute:
		return fmt.Sprintf("%dm", d/time.Minute)
	}
	return fmt.Sprintf("%ds", d/time.Second)
}
