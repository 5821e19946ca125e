package policy

import (
	"fmt"
	"regexp"
	"strings"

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
