package headers

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/drossel-dev/drossel/bucket/policy"
)

func TestRefusals(t *testing.T) {
	for r, status := range map[policy.Refusal]int{
		policy.WaitTooLong: 429, policy.QueueFull: 429, policy.KeptBack: 429, policy.BackendFull: 503, policy.BackendFails: 503, policy.BreakerByHand: 503,
	} {
		d := policy.Decision{Refusal: r, DecidedBy: policy.Owner, LimitName: "api", Limit: 100, Remaining: 9, RetryAfter: 1500 * time.Millisecond}
		got := Deny(policy.Decision{Allowed: true}, d)
		body := string(got.Body)
		if got.Status != status || got.RetryAfter != "2" || !strings.Contains(body, "refused: "+Reason(r)) || strings.Contains(body, "violated") != (status == 429) {
			t.Errorf("%v: %d after %s: %s", r, got.Status, got.RetryAfter, body)
		}
		fields := Fields(Default(), time.Time{}, d)
		if status == 503 && fields != nil || status == 429 && !slices.Contains(fields, Field{"X-RateLimit-Remaining", "0"}) {
			t.Errorf("%v: %v", r, fields)
		}
	}
}
