package overview

import (
	"slices"
	"strings"
	"time"
)

// Breaker describes a policy's circuit breaker that an operator has opened. WithoutKeys clears By
// and Reason.
type Breaker struct {
	Policy string    `json:"policy"`
	Since  time.Time `json:"since"`
	By     string    `json:"by,omitempty"`
	Reason string    `json:"reason,omitempty"`
	// ExpiresAt is when it closes itself, or zero.
	ExpiresAt time.Time `json:"expires_at,omitzero"`
}

// withBreakers returns an answer about the most recently opened breaker, which takes precedence
// over the answer about limits. If no breaker is open, it returns limits.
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
		detail = joinSentences(detail, plural(others, "other breaker is", "other breakers are"), "open too.")
	}
	if limits.Alarm {
		detail = joinSentences(detail, limits.Headline)
	}
	advice := "It never closes itself. To close it:"
	if !b.ExpiresAt.IsZero() {
		advice = "It closes itself at " + b.ExpiresAt.UTC().Format(time.DateTime) + " UTC. To close it now:"
	}
	return Answer{
		Alarm: true, Headline: "The breaker of " + b.Policy + " is open, and denies its requests.", Detail: detail,
		Advice: advice, Command: Command("drossel breaker close", b.Policy),
	}
}

// redactBreakers returns a copy without who opened each breaker and why, because a reason may name
// a customer.
func redactBreakers(breakers []Breaker) (redacted []Breaker) {
	for _, b := range breakers {
		redacted = append(redacted, Breaker{Policy: b.Policy, Since: b.Since, ExpiresAt: b.ExpiresAt})
	}
	return redacted
}
