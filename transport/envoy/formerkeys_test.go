package envoy

import (
	"testing"

	"github.com/drossel-dev/drossel/bucket/policy"
)

func TestOverrideSharesUsageWithLastRelease(t *testing.T) {
	onNode(t, "  p: {key: [user], limits: {requests: 1/d}}", func(t *testing.T, s *Service) {
		former := policy.Request{Cost: 3}
		if err := applyOverride(&former, "edge", teamLimit(10)); err != nil {
			t.Fatal(err)
		}
		former.Parts[1] = policy.FormatRate(*former.Limit)
		s.lim.CheckTogether(t.Context(), []policy.Request{former})
		if got := admitted(t, s, descriptors{teamLimit(10)}, nil); got != 7 {
			t.Errorf("%d admitted after the upgrade, want 7", got)
		}
		if r := s.lim.CheckTogether(t.Context(), []policy.Request{former})[0]; r.Err != nil || r.Decision.Allowed {
			t.Errorf("after a rollback: %+v, want a denial", r)
		}
	})
}
