package weblog

import (
	"errors"
	"strconv"
	"strings"
	"time"
)

var (
	errTime = errors.New("time is invalid or has an unknown format")
	errYear = errors.New("year is not in 1970 to 2261")
)

// Time layouts that servers use. Each also accepts fractional seconds.
var (
	slashed = []string{"02/Jan/2006:15:04:05 -0700", "02/Jan/2006:15:04:05", "02/Jan/2006 15:04:05"}
	wall    = []string{"2006/01/02 15:04:05"}
	dashed  = []string{
		"2006-01-02T15:04:05Z07:00", "2006-01-02T15:04:05-0700", "2006-01-02T15:04:05",
		"2006-01-02 15:04:05", "2006-01-02 15:04:05Z07:00", "2006-01-02 15:04:05 -0700", "2006-01-02 15:04:05 -0700 MST",
		"2006-01-02 15:04:05 MST",
	}
)

// parseTime parses a logged time and returns it in UTC. A time without a zone is read as UTC.
func parseTime(s string) (time.Time, error) {
	var layouts []string
	switch {
	case len(s) > 10 && s[2] == '/':
		layouts = slashed
	case len(s) > 10 && s[4] == '-':
		layouts = dashed
	case len(s) > 10 && s[4] == '/': // Caddy's "wall"
		layouts = wall
	default:
		return parseEpoch(s)
	}
	for _, layout := range layouts {
		if at, err := time.Parse(layout, s); err == nil {
			return checkYear(at.UTC())
		}
	}
	return time.Time{}, errTime
}

// parseEpoch parses a Unix time with an optional fraction. The number of digits determines the
// unit: seconds, milliseconds, microseconds or nanoseconds.
func parseEpoch(s string) (time.Time, error) {
	whole, fraction, _ := strings.Cut(s, ".")
	n, err := strconv.ParseInt(whole, 10, 64)
	if err != nil || n < 0 || len(whole) < 9 { // a shorter number is a duration
		return time.Time{}, errTime
	}
	unit := time.Second
	for range (len(whole) - 9) / 3 {
		unit /= 1000
	}
	if unit == 0 {
		return time.Time{}, errYear
	}
	part, ok := 0, true
	if fraction != "" {
		part, ok = parseNumber((fraction + "000000000")[:9], 9)
	}
	if !ok {
		return time.Time{}, errTime
	}
	perSecond := int64(time.Second / unit)
	at := time.Unix(n/perSecond, n%perSecond*int64(unit)).Add(time.Duration(part) * unit / time.Second)
	return checkYear(at.UTC())
}

func checkYear(at time.Time) (time.Time, error) {
	if at.Year() < 1970 || at.Year() > 2261 { // UnixNano overflows in 2262
		return time.Time{}, errYear
	}
	return at, nil
}
