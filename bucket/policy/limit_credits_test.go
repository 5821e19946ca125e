package policy

import (
	"fmt"
	"strings"
	"testing"
)

func TestCreditsRefuseCombinations(t *testing.T) {
	const limits = "limits: {requests: {credits: 5}}, "
	for fields, want := range map[string]string{
		"limits: {credits: 100/d}": "",
		limits + "consistency: direct, tiers: {a: {unlimited: true}, b: {limits: {tokens: 5/s}}}": "",

		"limits: [{credits: 5}, {credits: 6}]":    "at most one balance",
		"limits: [{credits: 5, overage: 5%}]":     "overage does not apply",
		"limits: [{credits: 5, notify: [5%]}]":    "notify does not apply",
		"limits: [{credits: 5, notify_below: 0}]": "above 0",
		"limits: [{rate: 5/s, notify_below: 2}]":  "only to credits",
		limits + "consistency: leased":            "consistency: direct",
		limits + "consistency: strict":            "consistency: direct",
		limits + "on_unreachable: local":          "on_unreachable: deny",
		limits + "on_owner_loss: full":            "on_owner_loss: replica",
		limits + "durable: false":                 "durable: true",
		limits + "shadow: true":                   "remove shadow",
		limits + "sample: 10%":                    "remove sample",
		limits + "block_for: 1h":                  "move block_for",
		limits + "max_wait: 1s":                   "cannot queue",
		limits + "protect: true":                  "cannot queue",
		limits + "redis_keys: ['rl:{user}']":      "remove redis_keys",

		limits + "tiers: {a: {limits: {requests: 5/s}}}":            creditsAreFixed,
		limits + "tiers: {a: {limits: [{rate: 5/s}]}}":              "would drop the credits",
		limits + "overrides: {a: {limits: {tokens: {credits: 1}}}}": creditsAreFixed,
	} {
		_, err := Parse("f", []byte("{version: 1, policies: {p: {key: [user], "+fields+"}}}"))
		if (err == nil) != (want == "") || !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("%s: got %v, want %q", fields, err, want)
		}
	}
}
