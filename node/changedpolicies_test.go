package node

import (
	"strings"
	"testing"
)

func TestQueueWordsChangeAPolicy(t *testing.T) {
	const was = "tiers: [paid, free]\npolicies: {a: {key: [], max_wait: 1s, fair_by: [user], protect: {errors: 5%}, tiers: {free: {share: 2, keep_back: 30%}}}}"
	for from, to := range map[string]string{"key": "key", "paid": "gold", "1s": "2s", "user": "ip", "5%": "6%", "2": "3", "30%": "0%"} {
		if got := changedPolicies(set(t, was), set(t, strings.Replace(was, from, to, 1))); (got == nil) != (from == to) {
			t.Errorf("%s for %s changes %v", to, from, got)
		}
	}
}
