package output

import (
	"fmt"
	"math"
	"strconv"
	"strings"
	"time"
	"unicode"
)

// durationUnits are the units of formatted durations. Above 10 s, two adjacent units are used.
var durationUnits = []struct {
	length time.Duration
	name   string
}{{24 * time.Hour, "d"}, {time.Hour, "h"}, {time.Minute, "min"}, {time.Second, "s"}}

// maxFormatted leaves room to round up. Longer durations are treated as saturated.
const maxFormatted = math.MaxInt64 - 48*time.Hour

// DurationOf converts seconds to a Duration, and saturates instead of overflowing.
func DurationOf(seconds float64) time.Duration {
	if seconds > maxFormatted.Seconds() {
		return math.MaxInt64
	}
	return time.Duration(seconds * float64(time.Second))
}

// FormatWait formats a wait, such as "7 d 15 h" or "2.5 s". It rounds up, so that waiting that
// long suffices.
func FormatWait(d time.Duration) string {
	switch {
	case d <= 0:
		return "0 s"
	case d > maxFormatted:
		return "more than 292 years"
	case d <= time.Second-time.Millisecond:
		return fmt.Sprintf("%d ms", roundUp(d, time.Millisecond)/time.Millisecond)
	case d <= 10*time.Second:
		return strconv.FormatFloat(roundUp(d, time.Second/10).Seconds(), 'f', -1, 64) + " s"
	}
	d = roundUp(d, time.Second)
	for i, u := range durationUnits[:len(durationUnits)-1] {
		if d < u.length {
			continue
		}
		next := durationUnits[i+1]
		d = roundUp(d, next.length)
		if rest := d % u.length / next.length; rest > 0 {
			return fmt.Sprintf("%d %s %d %s", d/u.length, u.name, rest, next.name)
		}
		return fmt.Sprintf("%d %s", d/u.length, u.name)
	}
	return fmt.Sprintf("%d s", d/time.Second)
}

func roundUp(d, to time.Duration) time.Duration { return (d + to - 1) / to * to }

// FormatSeconds formats a latency or an age. It rounds to the nearest unit, and shows tenths of a
// millisecond below 10 ms.
func FormatSeconds(seconds float64) string {
	d := DurationOf(seconds)
	switch {
	case d <= 0:
		return "0 s"
	case d < 10*time.Millisecond:
		ms := float64(d.Round(time.Millisecond/10)) / float64(time.Millisecond)
		return strconv.FormatFloat(max(0.1, ms), 'f', -1, 64) + " ms"
	case d < time.Second:
		return FormatWait(d.Round(time.Millisecond))
	case d < 10*time.Second:
		return FormatWait(d.Round(time.Second / 10))
	}
	for i, u := range durationUnits[:len(durationUnits)-1] {
		if d >= u.length {
			return FormatWait(d.Round(durationUnits[i+1].length))
		}
	}
	return FormatWait(d.Round(time.Second))
}

// ShortCount formats a count for a table. From 100,000 on it uses three digits and a suffix, as in
// 1.25M.
func ShortCount(n int64) string {
	if -100_000 < n && n < 100_000 {
		return strconv.FormatInt(n, 10)
	}
	value := float64(n)
	for _, unit := range []string{"k", "M", "G", "T", "P", "E"} {
		if value /= 1000; -999.5 < value && value < 999.5 {
			return strconv.FormatFloat(value, 'g', 3, 64) + unit
		}
	}
	return strconv.FormatInt(n, 10) // unreachable: no int64 is that large
}

// ExpiryText formats an expiry in RFC 3339 for people. It returns any other text as it is.
func ExpiryText(expiresAt string) string {
	at, err := time.Parse(time.RFC3339, expiresAt)
	if err != nil {
		return Printable(expiresAt)
	}
	return at.UTC().Format(time.DateTime) + " UTC"
}

// UntilText returns the end of the message about a change, which names its expiry if it has one.
func UntilText(expiresAt string) string {
	if expiresAt == "" {
		return ""
	}
	return ", until " + ExpiryText(expiresAt)
}

// Printable replaces unprintable characters with '?', so that text from clients cannot control the
// terminal.
func Printable(text string) string {
	return strings.Map(func(r rune) rune {
		if unicode.IsPrint(r) {
			return r
		}
		return '?'
	}, text)
}

// Dash returns text, or "-" if it is empty.
func Dash(text string) string {
	if text == "" {
		return "-"
	}
	return text
}
