package sim

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/drossel-dev/drossel/bucket/policy"
)

func TestQueuedQuotaGetsNoNewBurst(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := startNodes(t, "version: 1\npolicies: {api: {key: [user], max_wait: 2s, limits: [{quota: 100/day}]}}", nil)
		owner := s.ask(s.ready()[0], "api", "ann", policy.Request{Policy: "api", Key: "ann", Cost: 100}).Node
		wantDenials := func() {
			for _, m := range s.ready() {
				if d, err := m.Check(t.Context(), policy.Request{Policy: "api", Key: "ann"}); err != nil || d.Allowed {
					t.Errorf("%s: %+v, %v", m.name, d, err)
				}
			}
		}
		wantDenials()
		time.Sleep(2 * time.Second)
		s.crash(owner)
		wantDenials()
	})
}
