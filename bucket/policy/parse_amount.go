package policy

import (
	"fmt"
	"math"
	"regexp"
	"strconv"
	"strings"
	"time"

	"github.com/drossel-dev/drossel/bucket"
	"github.com/drossel-dev/drossel/bucket/policy/yamltext"
)

// ParseCount parses a whole number of tokens, 0 to bucket.MaxTokens. Digits may be separated by "_"
// and followed by k (thousand) or M (million): "10_000", "10k", "1M". Signs, fractions, exponents
// and leading zeros are rejected. The error wraps bucket.ErrInvalidLimit, and gives the 1-based
// byte position and what was expected there.
func ParseCount(text string) (int64, error) { return countParser(parseCount).parse(text) }

// A countParser parses a limit's amount: a number of tokens, or money in billionths.
type countParser func(text string) (int64, *syntaxError)

// parse calls c and converts its error to the form that ParseCount returns.
func (c countParser) parse(text string) (int64, error) {
	n, bad := c(text)
	if bad != nil {
		return 0, &numberError{"count", text, bad.at, bad.want}
	}
	return n, nil
}

// syntaxError is the 1-based byte position of a mistake in a number, and what was expected there.
type syntaxError struct {
	at   int
	want string
}

func parseCount(text string) (int64, *syntaxError) {
	const wantWhole = `want a whole number, such as "10", "10_000", "10k" or "1M"`
	tooLarge := &syntaxError{1, fmt.Sprintf("want at most %d (2^53)", int64(bucket.MaxTokens))}
	digits := text
	scale := int64(1)
	if rest, ok := strings.CutSuffix(text, "k"); ok {
		digits, scale = rest, 1000
	} else if rest, ok := strings.CutSuffix(text, "M"); ok {
		digits, scale = rest, 1_000_000
	}
	if digits == "" {
		return 0, &syntaxError{1, wantWhole}
	}
	n := int64(0)
	over := false
	for i := range len(digits) {
		c := digits[i]
		switch {
		case c == '-' && i == 0:
			return 0, &syntaxError{1, "want a number of at least 0"}
		case c == '_' && i > 0 && i < len(digits)-1 && digits[i-1] != '_':
		case c < '0' || c > '9':
			if marks := separatorHint(digits); marks != "" && scale == 1 {
				return 0, &syntaxError{i + 1, marks}
			}
			return 0, &syntaxError{i + 1, wantWhole}
		case over || n > bucket.MaxTokens/10:
			over = true // keep scanning: an invalid character is the more useful error
		default:
			n = n*10 + int64(c-'0')
		}
	}
	switch {
	case len(digits) > 1 && digits[0] == '0':
		return 0, &syntaxError{1, "want a number without leading zeros"} // YAML reads 010 as eight
	case over || n > bucket.MaxTokens/scale:
		return 0, tooLarge
	}
	return n * scale, nil
}

// numberError is the error for an invalid rate, count, quota, price or duration.
type numberError struct {
	what string // such as "rate" or "count"
	text string
	at   int // 1-based byte position in text
	want string
}

func (e *numberError) Error() string {
	return fmt.Sprintf("%s %s, byte %d: %s", e.what, quoted(e.text), e.at, e.want)
}

func (e *numberError) Unwrap() error { return bucket.ErrInvalidLimit }

// quoted is short for yamltext.Quote.
func quoted(text string) string { return yamltext.Quote(text) }

// groupedDigits matches a number with thousands separators: 1.000, 12,500,000, 1'000 or 1 000.
var groupedDigits = regexp.MustCompile(`^[1-9][0-9]{0,2}(?:([.,'’ \x{a0}\x{202f}])[0-9]{3})+$`)

// interpretations returns the possible values of a number with thousands separators. There are two
// if the separator is a decimal point in some locales, and none if count is not such a number.
func interpretations(count string) (all []string) {
	match := groupedDigits.FindStringSubmatch(count)
	if match == nil {
		return nil
	}
	mark := match[1]
	parts := strings.Split(count, mark)
	if whole := strings.Join(parts, ""); strings.Trim(whole, "0123456789") == "" {
		all = append(all, whole)
	}
	if all != nil && len(parts) == 2 && (mark == "." || mark == ",") {
		all = append(all, strings.TrimRight(strings.TrimRight(parts[0]+"."+parts[1], "0"), "."))
	}
	return all
}

// separatorHint suggests how to rewrite a number with thousands separators. It returns "" for other
// text.
func separatorHint(count string) string {
	switch all := interpretations(count); len(all) {
	case 1:
		return "want a whole number without separators: write " + all[0]
	case 2:
		return "this could mean " + all[0] + " or " + all[1] + ": write the one you mean"
	}
	return ""
}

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

// PriceScale is the number of Price tokens in one unit of currency. Prices and price limits count
// billionths, whatever the currency.
const PriceScale = 1_000_000_000

// maxMoney is the largest amount that a bucket can count.
const maxMoney = bucket.MaxTokens / PriceScale

// decimals is the number of decimal places in an amount.
const decimals = 9

// parseMoney parses an amount such as "2000", "2k" or "0.25", and returns it in billionths.
func parseMoney(text string) (int64, *syntaxError) {
	number, scale := text, int64(1)
	if rest, ok := strings.CutSuffix(text, "k"); ok {
		number, scale = rest, 1000
	} else if rest, ok := strings.CutSuffix(text, "M"); ok {
		number, scale = rest, 1_000_000
	}
	tooLarge := &syntaxError{1, fmt.Sprintf("want at most %d, because limits count in billionths", int64(maxMoney))}
	whole, part, point := strings.Cut(number, ".")
	const digits = "0123456789"
	at := 1 + len(whole) - len(strings.TrimLeft(whole, digits+"_"))
	if at > len(whole) && whole != "" {
		at = 1 + len(number) - len(strings.TrimLeft(part, digits))
	}
	if at <= len(number) || whole == "" || point && part == "" {
		marks := separatorHint(number)
		switch {
		case strings.HasPrefix(number, "-"):
			return 0, &syntaxError{1, "want an amount of at least 0"}
		case marks != "" && scale == 1:
			return 0, &syntaxError{at, marks}
		}
		return 0, &syntaxError{at, "want an amount, such as 2000, 2k or 0.25"}
	}
	n, bad := parseCount(whole)
	if part = strings.TrimRight(part, "0"); len(part) > decimals {
		return 0, &syntaxError{len(whole) + 2,
			fmt.Sprintf("want at most %d decimal places, because the smallest amount is a billionth", decimals)}
	}
	switch {
	case bad != nil && strings.Contains(bad.want, "2^53"), bad == nil && n > maxMoney:
		return 0, tooLarge
	case bad != nil:
		return 0, bad
	}
	billionths, _ := strconv.ParseInt(part+strings.Repeat("0", decimals-len(part)), 10, 64)
	if n = n*PriceScale + billionths; n > bucket.MaxTokens/scale {
		return 0, tooLarge
	}
	return n * scale, nil
}

// parseBudget parses the amount of a price limit. Unlike parseMoney it rejects ambiguous amounts
// such as 1.500, which means 1.5 in some locales and 1500 in others.
func parseBudget(text string) (int64, *syntaxError) {
	if all := interpretations(text); len(all) == 2 {
		if _, part, _ := strings.Cut(all[1], "."); len(part) == 3 {
			all[1] += "0" // a fourth decimal removes the ambiguity
		}
		return 0, &syntaxError{1, fmt.Sprintf("this could mean %s or %s: write the one you mean", all[0], all[1])}
	}
	return parseMoney(text)
}

// formatMoney formats n billionths as the shortest text that parseBudget accepts.
func formatMoney(n int64) string {
	whole, part := n/PriceScale, n%PriceScale
	if part == 0 {
		return formatCount(whole)
	}
	text := strconv.FormatInt(whole, 10) + "." + strings.TrimRight(fmt.Sprintf("%0*d", decimals, part), "0")
	if groupedDigits.MatchString(text) { // 1.125 could be read as 1125
		text += "0"
	}
	return text
}

// expiryLayouts are RFC 3339 and the variations that databases and spreadsheets write. ParseExpiry
// replaces the T by a space and slashes by hyphens first.
var expiryLayouts = func() (all []string) {
	for _, clock := range []string{" 15:4:5", " 15:4"} {
		for _, zone := range []string{"", "Z07:00", "Z0700", "Z07", " Z07:00", " Z0700"} {
			all = append(all, "2006-1-2"+clock+zone)
		}
	}
	return append(all, "2006-1-2")
}()

// ParseExpiry parses the time at which an override, an API key or a breaker change ends. It reads
// RFC 3339, also with a space for the T or without seconds, and a plain date, which means the start
// of that day. A time without an offset is in UTC. Dates that do not start with the year are
// ambiguous, and are refused. The result is in UTC, with a resolution of a microsecond.
func ParseExpiry(text string) (time.Time, error) {
	plain := strings.TrimSuffix(strings.ToUpper(strings.TrimSpace(text)), " UTC")
	plain = strings.NewReplacer("T", " ", "/", "-").Replace(plain)
	for _, layout := range expiryLayouts {
		// Year 1 is the zero time, which means no expiry.
		if t, err := time.Parse(layout, plain); err == nil && t.Unix() >= 0 && t.UTC().Year() <= maxExpiryYear {
			return t.UTC().Truncate(time.Microsecond), nil
		}
	}
	return time.Time{}, fmt.Errorf("cannot read %.40q as a time: want a date from 1970 on with the year first, "+
		"such as 2030-01-31 or 2030-01-31T18:00:00Z", text)
}

// maxExpiryYear is the last year that RFC 3339 can express.
const maxExpiryYear = 9999
