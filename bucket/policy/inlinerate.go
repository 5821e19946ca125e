package policy

import (
	"strings"

	"github.com/drossel-dev/drossel/bucket"
)

// ParseInlineRate parses a rate in code. It is ParseRate, but a rate such as "17/3s sliding" is a sliding
// window, which admits at most 17 in any three seconds. "17/3s paced" is a pacer, in which up to 17
// requests wait for their turns, for at most AnyWait.
func ParseInlineRate(text string) (bucket.Limit, error) {
	if rate, paced := strings.CutSuffix(strings.TrimRight(text, " "), " paced"); paced {
		l, err := ParseRate(strings.TrimRight(rate, " "))
		l.Algorithm = bucket.Pacer
		l.MaxWait = AnyWait
		return l, err
	}
	rate, sliding := strings.CutSuffix(strings.TrimRight(text, " "), " sliding")
	if !sliding {
		return ParseRate(text)
	}
	l, err := ParseRate(strings.TrimRight(rate, " "))
	l.Algorithm = bucket.SlidingWindow
	return l, err
}
