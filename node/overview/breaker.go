package overview

import (
	"slices"
	"strings"
	"time"
)

// Breaker is the breaker of a policy that somebody has opened. By and Reason are empty on shared screens.
type Breaker struct {
	Policy string    `json:"policy"`
	Since  time.Time `json:"since"`
	By     string    `json:"by,omitempty"`
	Reason string    `json:"reason,omitempty"`
}

// withBreakers puts the breaker that was opened last before the answer about the limits.
func (o *Overview) withBreakers(limits Answer) Answer {
	if len(o.Breakers) == 0 {
		return limits
	}
	b := slices.MaxFunc(o.Breakers, func(a, b Breaker) int { return a.Since.Compare(b.Since) })
	detail := "Opened at " + b.Since.UTC().Format(time.DateTime) + " UTC"
	if b.By != "" {
		detail += " by " + b.By
	}
	if b.Reason != "" {
		detail += ": " + strings.TrimSuffix(b.Reason, ".")
	}
	detail += "."
	if others := len(o.Breakers) - 1; others > 0 {
		detail = sentences(detail, counted(others, "other breaker is", "other breakers are"), "open too.")
	}
	if limits.Alarm {
		detail = sentences(detail, limits.Headline)
	}
	return Answer{
		Alarm: true, Headline: "The breaker of " + b.Policy + " is open, and denies its requests.", Detail: detail,
		Advice: "It never closes itself. To close it:", Command: Command("drossel breaker close", b.Policy),
	}
}

// anonymous returns breakers without who has opened them and why: a reason may name a customer.
func anonymous(all []Breaker) (hidden []Breaker) {
	for _, b := range all {
		hidden = append(hidden, Breaker{Policy: b.Policy, Since: b.Since})
	}
	return hidden
}
