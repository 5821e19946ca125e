package overview

import (
	"slices"
	"strings"
	"time"
)

// LimitsOff describes limits that an operator has turned off. WithoutKeys clears By and Reason.
type LimitsOff struct {
	// Name is that of a policy or of a limit in code, or empty for all.
	Name   string    `json:"name,omitempty"`
	Since  time.Time `json:"since"`
	By     string    `json:"by,omitempty"`
	Reason string    `json:"reason,omitempty"`
	// ExpiresAt is when they are on again.
	ExpiresAt time.Time `json:"expires_at"`
	// WouldDeny counts the requests that they would have denied, at the nodes that have answered. A node
	// starts again from 0 when it restarts.
	WouldDeny uint64 `json:"would_deny"`
}

// String says which limits are off, until when, and how many requests they would have denied.
func (l LimitsOff) String() string { return l.headline() + " " + l.detail() }

func (l LimitsOff) headline() string {
	subject := "All limits are"
	if l.Name != "" {
		subject = "The limits of " + l.Name + " are"
	}
	return subject + " off until " + l.ExpiresAt.UTC().Format(time.DateTime) + " UTC."
}

func (l LimitsOff) detail() string {
	text := "They would have denied " + plural(int(l.WouldDeny), "request", "requests") + "."
	if l.By == "" {
		return text
	}
	text += " Turned off by " + l.By
	if l.Reason != "" {
		text += ": " + strings.TrimSuffix(l.Reason, ".")
	}
	return text + "."
}

// Command returns the command that turns the limits on.
func (l LimitsOff) Command() string {
	if l.Name == "" {
		return "drossel limits on"
	}
	return Command("drossel limits on", l.Name)
}

// withOff returns an answer about the limits that are off, which takes precedence over the answer about
// limits. If all are on, it returns limits.
func (o *Overview) withOff(limits Answer) Answer {
	if len(o.Off) == 0 {
		return limits
	}
	first := o.Off[0]
	a := Answer{
		Alarm: true, Headline: first.headline(), Detail: first.detail(),
		Advice: "To turn them on now:", Command: first.Command(),
	}
	for _, other := range o.Off[1:] {
		a.Detail = joinSentences(a.Detail, other.String())
	}
	if limits.Alarm {
		a.Detail = joinSentences(a.Detail, limits.Headline)
	}
	return a
}

// redactOff is redactBreakers for limits that are off.
func redactOff(off []LimitsOff) []LimitsOff {
	off = slices.Clone(off)
	for i := range off {
		off[i].By, off[i].Reason = "", ""
	}
	return off
}
