package policy

import (
	"fmt"
	"strconv"
	"strings"

	"github.com/drossel-dev/drossel/bucket"
)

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
