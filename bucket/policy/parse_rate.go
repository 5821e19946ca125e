package policy

import (
	"fmt"
	"math"
	"regexp"
	"strconv"
	"strings"
	"time"

	"github.com/drossel-dev/drossel/bucket"
)

// ParseRate parses a rate such as "10/min", "10/250ms" or "10 per minute": a count as in
// ParseCount, a slash or "per", and a period. The period is an optional whole number and a time
// unit (see Unit). Spaces between the elements are allowed. The result's burst equals the count. A
// rate with a count of 0 never refills.
//
// A day is 24 hours, and a week is 7 days. Months and years are rejected, because they are calendar
// periods. So are fractions, and periods that overflow a Duration (about 292 years). Errors are as
// in ParseCount.
func ParseRate(text string) (bucket.Limit, error) { return parseRate(text, parseCount) }

func parseRate(text string, count countParser) (bucket.Limit, error) {
	return parseRateWith(text, count, parsePeriod)
}

func parseRateWith(text string, count countParser, period func(string) (time.Duration, *syntaxError)) (bucket.Limit, error) {
	parts, found := cutRate(text)
	if !found {
		return bucket.Limit{}, &numberError{"rate", text, len(text) + 1, `want COUNT/PERIOD, such as "10/min"`}
	}
	n, bad := count(parts.count)
	if bad != nil {
		hint := wholeRate(parts.count, parts.period)
		switch marked := interpretations(parts.count); {
		case len(marked) == 2 && hint != "":
			bad.want = fmt.Sprintf("this could mean %s/%s or %s: write the one you mean", marked[0], parts.period, hint)
		case len(marked) == 0 && hint != "" && parts.count[bad.at-1] == '.':
			bad.want = fmt.Sprintf("want a whole number: write %s instead of %s", hint, text)
		}
		return bucket.Limit{}, &numberError{"rate", text, parts.countAt + bad.at, bad.want}
	}
	per, bad := period(parts.period)
	if bad != nil {
		return bucket.Limit{}, &numberError{"rate", text, parts.periodAt + bad.at, bad.want}
	}
	return bucket.Limit{Count: n, Per: per, Burst: n}, nil
}

// rateParts holds the count and period of a rate or quota, trimmed of spaces, and their byte
// offsets.
type rateParts struct {
	count, period     string
	countAt, periodAt int
}

var perWord = regexp.MustCompile(`^ *[^ /]* +(per) `)

// cutRate splits text at its first slash, or else at the word "per".
func cutRate(text string) (p rateParts, found bool) {
	begin, end := strings.IndexByte(text, '/'), 0
	end = begin + 1
	if begin < 0 {
		m := perWord.FindStringSubmatchIndex(text)
		if m == nil {
			return p, false
		}
		begin, end = m[2], m[3]
	}
	p.count, p.period = strings.TrimLeft(text[:begin], " "), strings.TrimLeft(text[end:], " ")
	p.countAt, p.periodAt = begin-len(p.count), len(text)-len(p.period)
	p.count, p.period = strings.TrimRight(p.count, " "), strings.TrimRight(p.period, " ")
	return p, true
}

// FormatRate formats a limit's rate without its burst. The count uses k or M where that is exact,
// and the period uses the longest unit that divides it. ParseRate returns the same Count and Per
// for the result. A limit without a rate and period is "0/s".
func FormatRate(l bucket.Limit) string { return formatRate(l, formatCount) }

func formatRate(l bucket.Limit, format func(int64) string) string {
	if l.Per == 0 {
		l.Per = time.Second
	}
	count := format(l.Count)
	longest := periods[len(periods)-1] // a nanosecond divides every period
	for _, p := range periods {
		if l.Per%p.per == 0 {
			longest = p
			break
		}
	}
	if n := int64(l.Per / longest.per); n != 1 {
		return count + "/" + strconv.FormatInt(n, 10) + longest.unit
	}
	return count + "/" + longest.unit
}

func formatCount(n int64) string {
	switch {
	case n != 0 && n%1_000_000 == 0:
		return strconv.FormatInt(n/1_000_000, 10) + "M"
	case n != 0 && n%1000 == 0:
		return strconv.FormatInt(n/1000, 10) + "k"
	}
	return strconv.FormatInt(n, 10)
}

// wholeRate converts a rate with a decimal count to an equivalent rate with a whole count, for use
// as a hint. It returns "" if there is no reasonably short one.
func wholeRate(count, period string) string {
	whole, decimals, found := strings.Cut(count, ".")
	if !found || len(whole) > 9 || len(decimals) == 0 || len(decimals) > 6 {
		return ""
	}
	if strings.Trim(whole+decimals, "0123456789") != "" {
		return ""
	}
	n, err := strconv.ParseInt(whole+decimals, 10, 64)
	per, bad := parsePeriod(period)
	if err != nil || bad != nil || n == 0 {
		return ""
	}
	scale := time.Duration(1)
	for range decimals {
		scale *= 10
	}
	for n%2 == 0 && scale%2 == 0 {
		n, scale = n/2, scale/2
	}
	for n%5 == 0 && scale%5 == 0 {
		n, scale = n/5, scale/5
	}
	if per > math.MaxInt64/scale {
		return ""
	}
	return FormatRate(bucket.Limit{Count: n, Per: per * scale})
}
