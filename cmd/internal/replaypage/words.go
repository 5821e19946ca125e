package replaypage

import (
	"fmt"
	"strconv"
	"time"
)

const day = 24 * time.Hour

// number writes a count with commas: 12,788.
func number(n int64) string {
	if n < 1000 {
		return strconv.FormatInt(n, 10)
	}
	return fmt.Sprintf("%s,%03d", number(n/1000), n%1000)
}

// counted writes "1 key" and "2 keys".
func counted(n int64, noun string) string {
	if n != 1 {
		noun += "s"
	}
	return number(n) + " " + noun
}

// percent never rounds a part to nothing or to the whole.
func percent(part, whole int64) string {
	const sign = "\u00a0%"
	switch p := 100 * float64(part) / float64(max(whole, 1)); {
	case part > 0 && p < 0.1:
		return "under 0.1" + sign
	case part > 0 && p < 10:
		return fmt.Sprintf("%.1f", p) + sign
	case part < whole && p > 99:
		return "over 99" + sign
	default:
		return fmt.Sprintf("%.0f", p) + sign
	}
}

// length writes a duration in its largest whole unit.
func length(d time.Duration) string {
	switch {
	case d%day == 0:
		return counted(int64(d/day), "day")
	case d%time.Hour == 0:
		return counted(int64(d/time.Hour), "hour")
	case d%time.Minute == 0:
		return counted(int64(d/time.Minute), "minute")
	}
	return counted(int64(d/time.Second), "second")
}

func instant(t time.Time) string { return t.Format("2 Jan 2006, 15:04:05") }

// period writes two instants, and their date once if it is the same.
func period(first, last time.Time) string {
	switch {
	case instant(first) == instant(last):
		return instant(first)
	case first.Truncate(day).Equal(last.Truncate(day)):
		return instant(first) + " to " + last.Format(time.TimeOnly)
	}
	return instant(first) + " to " + instant(last)
}
