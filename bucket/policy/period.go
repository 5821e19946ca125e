package policy

import (
	"fmt"
	"math"
	"strconv"
	"strings"
	"time"
)

// periods lists the time units from longest to shortest, each with the name that FormatRate uses
// and its synonyms.
var periods = []struct {
	unit   string
	per    time.Duration
	others []string
}{
	{"week", 7 * 24 * time.Hour, []string{"weeks", "w", "wk", "wks"}},
	{"d", 24 * time.Hour, []string{"day", "days"}},
	{"h", time.Hour, []string{"hour", "hours", "hr", "hrs"}},
	{"min", time.Minute, []string{"minute", "minutes", "mins", "m"}},
	{"s", time.Second, []string{"second", "seconds", "sec", "secs"}},
	{"ms", time.Millisecond, []string{"millisecond", "milliseconds", "msec", "msecs"}},
	{"us", time.Microsecond, []string{"microsecond", "microseconds", "\u00b5s", "\u03bcs"}},
	{"ns", time.Nanosecond, []string{"nanosecond", "nanoseconds"}},
}

const unitNames = "ns, us, ms, s, min, h, d or week"

// timeUnits maps every name of a time unit to its length.
var timeUnits = func() map[string]time.Duration {
	all := make(map[string]time.Duration)
	for _, p := range periods {
		all[p.unit] = p.per
		for _, name := range p.others {
			all[name] = p.per
		}
	}
	return all
}()

// Unit returns the length of a time unit, given any of its common names, such as s, sec, second or
// seconds. The first letter may be upper case, but "M" is rejected because it could mean month.
func Unit(name string) (time.Duration, bool) {
	per, known := timeUnits[lowerFirst(name)]
	return per, known
}

// lowerFirst converts the first letter of a unit's name to lower case, except for the ambiguous
// "M".
func lowerFirst(name string) string {
	if name == "" || name == "M" || name[0] < 'A' || name[0] > 'Z' {
		return name
	}
	return strings.ToLower(name[:1]) + name[1:]
}

// parsePeriod parses a period such as "min" or "250ms". Error positions are relative to text.
func parsePeriod(text string) (time.Duration, *syntaxError) {
	if text == "" {
		return 0, &syntaxError{1, `want a period after the slash, such as "min" or "250ms"`}
	}
	digits := len(text) - len(strings.TrimLeft(text, "0123456789"))
	n := uint64(1)
	if digits > 0 {
		var err error
		if n, err = strconv.ParseUint(text[:digits], 10, 64); err != nil {
			n = math.MaxUint64 // reported as too long below, after the unit has been checked
		}
		if digits > 1 && text[0] == '0' {
			return 0, &syntaxError{1, "want a number without leading zeros"}
		}
	}
	unit := strings.TrimLeft(text[digits:], " ")
	at := len(text) - len(unit) + 1
	if _, ok := calendarUnits[lowerFirst(unit)]; ok && timeUnits[lowerFirst(unit)] == 0 {
		return 0, &syntaxError{at, "months and years are calendar periods: " +
			"write quota instead of rate, or a number of days, such as 30d"}
	}
	switch {
	case unit == "":
		return 0, &syntaxError{at, "want a unit after the number: " + unitNames}
	case unit[0] == '.' || unit[0] == ',':
		return 0, &syntaxError{at, "want a whole number: write a smaller unit, such as 500ms instead of 0.5s"}
	case unit[0] == '-' || unit[0] == '+':
		return 0, &syntaxError{at, "want a period without a sign"}
	}
	per, known := Unit(unit)
	switch {
	case !known && timeUnits[lowerFirst(strings.TrimRight(unit, ",;."))] > 0:
		return 0, &syntaxError{len(text), fmt.Sprintf("want nothing after the unit: remove the %s", text[len(text)-1:])}
	case !known:
		return 0, &syntaxError{at, fmt.Sprintf("unknown unit %s, want %s", quoted(unit), unitNames)}
	case n == 0:
		return 0, &syntaxError{1, "want a period above zero"}
	case n > uint64(math.MaxInt64/per):
		return 0, &syntaxError{1, "want a period of at most 292 years"}
	}
	return time.Duration(n) * per, nil
}
