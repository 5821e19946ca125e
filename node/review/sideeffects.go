package review

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/drossel-dev/drossel/bucket"
	"github.com/drossel-dev/drossel/bucket/policy"
)

// SideEffects returns how an edit changes the balances, periods or costs of existing keys without
// detaching anything, in source order. Unlike the results of Changes, whose arguments it shares, these
// fail no command. They are higher credits, another "starts" or zone of a quota, removed weights or
// prices, and another "by" in either.
func SideEffects(name string, before, after *policy.Set) []policy.Problem {
	return compare(name, before, after, true).sideEffects
}

// notef adds a side effect once, at the position of path in the new file.
func (c *comparison) notef(path []string, format string, args ...any) {
	at := c.after.doc().find(path...)
	note := policy.Problem{File: c.file, Line: at.Line, Column: at.Column, Text: fmt.Sprintf(format, args...)}
	if !slices.Contains(c.sideEffects, note) {
		c.sideEffects = append(c.sideEffects, note)
	}
}

// noteLimit compares a limit with its namesake, which keeps its state.
func (c *comparison) noteLimit(p, q *policy.Policy, was, is limit) {
	if was.Credits && is.Burst > was.Burst {
		c.notef(is.path("credits"), "policy %q: credits rise from %s to %s, so every existing balance gains %s: "+
			"to give that only to new customers, keep credits: %[2]s, and grant trials as top-ups",
			p.Name, p.FormatCredits(was.Burst), q.FormatCredits(is.Burst), p.FormatCredits(is.Burst-was.Burst))
	}
	if was.Algorithm != bucket.CalendarWindow || was.Calendar != is.Calendar {
		return
	}
	for _, f := range []struct{ field, was, is string }{
		{"starts", startText(was), startText(is)},
		{"zone", cmp.Or(was.Zone, "UTC"), cmp.Or(is.Zone, "UTC")},
	} {
		if f.was != f.is {
			c.notef(is.path(f.field), "policy %q: %q of the quota %q changes from %s to %s, so its periods renew at "+
				"another time: unless that is intended, write %[2]s: %[4]s", p.Name, f.field, was.Name, f.was, f.is)
		}
	}
}

func startText(l limit) string { return cmp.Or(l.StartsBy, fmt.Sprint(max(l.Starts, 1))) }

// noteWeights notes weights that no longer apply as a whole. Single weights change as freely as prices.
func (c *comparison) noteWeights(p, q *policy.Policy) {
	isSet := func(w policy.Weights) bool { return len(w.Weights) > 0 || w.Default > 1 }
	was, is := p.Weights, q.Weights
	unit := cmp.Or(was.Unit, policy.Requests)
	switch path := pathIn(q, "cost"); {
	case !isSet(was):
	case !isSet(is), unit != cmp.Or(is.Unit, policy.Requests):
		c.notef(path, `policy %q: its %s are no longer weighted, so each counts once: unless that is intended, `+
			`restore them in "cost"`, p.Name, unit)
	case was.By != is.By:
		c.notef(path, "policy %q: its weights are selected by %q instead of %q, so requests without that attribute "+
			"get the default: unless that is intended, write by: %s", p.Name, is.By, was.By, yamlName(was.By))
	}
}

// notePrices notes prices that no longer apply as a whole.
func (c *comparison) notePrices() {
	was, is := c.before.def().Prices, c.after.def().Prices
	if was == nil || len(c.after.def().Policies) == 0 {
		return
	}
	by := cmp.Or(was.By, "model")
	switch path := []string{"prices"}; {
	case is == nil:
		c.notef(path, `the prices are removed, so requests cost no money: unless that is intended, restore "prices"`)
	case by != cmp.Or(is.By, "model") && len(was.Of) > 0:
		c.notef(path, "prices are selected by %q instead of %q, so requests without that attribute get the default: "+
			"unless that is intended, write by: %s", cmp.Or(is.By, "model"), by, yamlName(by))
	}
}
