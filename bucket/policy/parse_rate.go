package policy

import (
	"cmp"
	"errors"
	"fmt"
	"math"
	"math/bits"
	"regexp"
	"slices"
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

// maxWindows is how many windows a rate in code may have.
const maxWindows = 8

// windowComma matches a comma after a window. One after a digit belongs to a count, which is refused.
var windowComma = regexp.MustCompile(`([^0-9]),`)

// ParseWindows parses a rate in code with up to 8 windows, such as "5/s; 1000/d" or "5/s, 1000/d". Each is as for
// ParseInlineRate, and only the shortest may be paced. The results are for Request.Limit and Request.Longer.
func ParseWindows(text string) (shortest bucket.Limit, longer []bucket.Limit, err error) {
	if strings.Contains(text, ",") {
		text = windowComma.ReplaceAllString(text, "$1;")
	}
	switch n := strings.Count(text, ";") + 1; {
	case n == 1:
		shortest, err = ParseInlineRate(text)
		return shortest, nil, err
	case n > maxWindows:
		return shortest, nil, fmt.Errorf("the rate has %d windows, want at most %d", n, maxWindows)
	}
	var all []bucket.Limit
	for part := range strings.SplitSeq(text, ";") {
		l, err := ParseInlineRate(strings.Trim(part, " "))
		if err != nil {
			return shortest, nil, fmt.Errorf("window %d: %w", len(all)+1, err)
		}
		all = append(all, l)
	}
	slices.SortStableFunc(all, func(a, b bucket.Limit) int { return cmp.Compare(a.Per, b.Per) })
	for i, l := range all {
		if i > 0 && l.Algorithm == bucket.Pacer {
			return shortest, nil, errors.New("only the shortest window can be paced")
		}
		for _, other := range all[:i] {
			if other.Per == l.Per || PeriodClass(other) == PeriodClass(l) {
				return shortest, nil, fmt.Errorf("the windows %s and %s would share their counts: "+
					"remove one, or make one period at least twice the other", FormatRate(other), FormatRate(l))
			}
		}
	}
	return all[0], all[1:], nil
}

// PeriodClass returns a number from 0 to 35 for an inline limit. Those of one name, key and class share their
// counts. A class up to 29 has the periods from 125 ms times a power of two up to twice that. Each other class has
// the quotas of one calendar period.
func PeriodClass(l bucket.Limit) int {
	const unit = 125 * time.Millisecond
	const last = 29 // it begins at 388 days
	if IsQuotaInCode(&l) {
		return last + int(l.Calendar)
	}
	if l.Count == 0 { // it never refills, whichever period it names
		return last
	}
	period := l.Per
	if l.Algorithm != bucket.TokenBucket && period == 0 { // a calendar window
		period = l.Window()
	}
	return min(bits.Len64(uint64(period/unit)), last)
}

// ParseInlineRate parses a rate in code. It is ParseRate, but the period may also be what a time.Duration
// prints, as in "5/1m0s" or "5/1.5s". A rate such as "17/3s sliding" is a sliding window, which admits at
// most 17 in any three seconds. "17/3s paced" is a pacer, in which up to 17 requests wait for their turns,
// for at most AnyWait.
func ParseInlineRate(text string) (bucket.Limit, error) {
	if rate, paced := strings.CutSuffix(strings.TrimRight(text, " "), " paced"); paced {
		l, err := parseRateWith(strings.TrimRight(rate, " "), parseCount, parseInlinePeriod)
		l.Algorithm = bucket.Pacer
		l.MaxWait = AnyWait
		return l, err
	}
	rate, sliding := strings.CutSuffix(strings.TrimRight(text, " "), " sliding")
	if !sliding {
		return parseRateWith(text, parseCount, parseInlinePeriod)
	}
	l, err := parseRateWith(strings.TrimRight(rate, " "), parseCount, parseInlinePeriod)
	l.Algorithm = bucket.SlidingWindow
	return l, err
}

// goDuration matches hours, minutes and seconds in whole nanoseconds. A fraction must not end in 0, because
// "1.000s" could mean a thousand seconds.
var goDuration = regexp.MustCompile(strings.ReplaceAll(
	`^(Nh)?(Nm)?(N(\.\d{0,8}[1-9])?s|N(\.\d{0,5}[1-9])?ms|N(\.\d{0,2}[1-9])?[u\x{b5}\x{3bc}]s)?$`, "N", `(0|[1-9]\d*)`))

// parseInlinePeriod is parsePeriod, and also accepts a formatted time.Duration. Policies do not.
func parseInlinePeriod(text string) (time.Duration, *syntaxError) {
	per, bad := parsePeriod(text)
	if bad == nil || text == "" || !goDuration.MatchString(text) {
		return per, bad
	}
	per, err := time.ParseDuration(text)
	switch {
	case err != nil:
		return 0, &syntaxError{1, "want a period of at most 292 years"}
	case per == 0:
		return 0, &syntaxError{1, "want a period above zero"}
	}
	return per, nil
}
