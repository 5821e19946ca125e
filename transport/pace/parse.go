package pace

import (
	"math"
	"net/http"
	"strconv"
	"strings"
	"time"
)

// parseNumber parses an unsigned decimal number, with an optional fraction, as a multiple of unit.
// It saturates on overflow.
func parseNumber(text string, unit time.Duration) (time.Duration, bool) {
	text = strings.Trim(text, " \t")
	whole, fraction, _ := strings.Cut(text, ".")
	if whole == "" || strings.Trim(whole+fraction, "0123456789") != "" {
		return 0, false
	}
	n, err := strconv.ParseFloat(text, 64)
	if err != nil || n >= float64(math.MaxInt64/int64(unit)) { // the only possible error is overflow
		return math.MaxInt64, true
	}
	if fraction == "" {
		i, err := strconv.ParseInt(whole, 10, 64)
		return time.Duration(i) * unit, err == nil
	}
	return time.Duration(math.Ceil(n * float64(unit))), true
}

// dateLayouts are the accepted layouts besides those of HTTP: RFC 3339, and Jira's, which has no
// seconds.
var dateLayouts = []string{time.RFC3339, "2006-01-02T15:04Z07:00"}

// parseDurationOrDate parses a duration such as 6m0s, or a date. A date in the past yields 0.
func parseDurationOrDate(text string, now time.Time) (time.Duration, bool) {
	text = strings.Trim(text, " \t")
	if at, err := http.ParseTime(text); err == nil {
		return max(0, at.Sub(now)), true
	}
	for _, layout := range dateLayouts {
		if at, err := time.Parse(layout, text); err == nil {
			return max(0, at.Sub(now)), true
		}
	}
	wait, err := time.ParseDuration(text)
	if err != nil || wait < 0 || strings.HasPrefix(text, "+") {
		return 0, false
	}
	return wait, true
}

// parseReset returns the time until a limit resets. Depending on its magnitude, a number is a
// duration in seconds, or a Unix timestamp in seconds or milliseconds.
func parseReset(text string, now time.Time) (time.Duration, bool) {
	n, ok := parseNumber(text, 1)
	switch {
	case !ok:
		return parseDurationOrDate(text, now)
	case n < minTimestamp:
		return parseNumber(text, time.Second)
	case n < 1000*minTimestamp:
		unix, _ := parseNumber(text, time.Second)
		return max(0, time.Unix(0, int64(unix)).Sub(now)), true
	}
	return max(0, time.UnixMilli(int64(n)).Sub(now)), true
}

// minTimestamp is the smallest number that is read as a Unix timestamp (in 1973) and not as a
// duration (of three years).
const minTimestamp = 100_000_000
