package policy

import (
	"strings"

	"github.com/drossel-dev/drossel/bucket"
)

// ParseInlineRate parses a rate in code. It is ParseRate, but a rate such as "17/3s sliding" is a sliding
// window, which admits at most 17 in any three seconds.
func ParseInlineRate(text string) (bucket.Limit, error) {
	rate, sliding := strings.CutSuffix(strings.TrimRight(text, " "), " sliding")
	if !sliding {
		return ParseRate(text)
	}
	l, err := ParseRate(strings.TrimRight(rate, " "))
	l.Algorithm = bucket.SlidingWindow
	return l, err
}
