package headers

import (
	"strings"
	"testing"
	"time"

	"github.com/drossel-dev/drossel/bucket/policy"
)

// A client that has used up 3/day can send again after eight hours, not after a day.
func TestLastTokenAnnouncesTheNext(t *testing.T) {
	const day = 24 * time.Hour
	d := policy.Decision{Allowed: true, Refills: true, LimitName: "l", Limit: 3, Window: day, ResetAfter: day}
	for style, want := range map[Style]string{
		Draft11:      `RateLimit: "l";r=0;t=28800`,
		Draft12:      `RateLimit: "l";a=0;w=28800`,
		Draft07:      "RateLimit: limit=3, remaining=0, reset=28800",
		Draft06:      "RateLimit-Reset: 28800",
		EnvoyDraft03: "X-RateLimit-Reset: 28800",
		GitHub:       "X-RateLimit-Reset: 28800",
		OpenAI:       "X-RateLimit-Reset-Requests: 8h0m0s",
		XRateLimit:   "X-RateLimit-Reset: 86400", // always the time until the limit is full
	} {
		if got := told(Fields([]Style{style}, time.Unix(0, 0), d)); !strings.Contains(got, want+"\n") {
			t.Errorf("%v: got\n%swant %s", style, got, want)
		}
	}
}
