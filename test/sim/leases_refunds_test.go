package sim

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/drossel-dev/drossel/bucket/policy"
)

// TestRefundsOfLeasedTokens refunds each check at once, as CountIf does for successful logins.
func TestRefundsOfLeasedTokens(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := startNodes(t, `version: 1
policies:
  rate: {key: [k], limits: [{rate: 1000/d}]}
  quota: {key: [k], limits: [{quota: 1000/month}]}
`, nil)
		for _, name := range []string{"rate", "quota"} {
			leased := 0
			for n, m := range s.ready() {
				key := fmt.Sprint("user", n/2) // so that some node is not the owner
				left := s.ask(m, name, key, policy.Request{CheckOnly: true}).Remaining
				const checks, counted = 600, 3
				for i := range checks {
					begun := time.Now()
					if s.ask(m, name, key, policy.Request{}).DecidedBy == policy.Lease {
						leased++
					}
					time.Sleep(ms)
					if i < checks-counted {
						s.ask(m, name, key, policy.Request{Refund: true, Ago: time.Since(begun)})
					}
				}
				time.Sleep(3 * time.Second)
				if d := s.ask(m, name, key, policy.Request{CheckOnly: true}); d.Remaining != left-counted {
					t.Errorf("%s at %s: %d remain, want %d", name, m.name, d.Remaining, left-counted)
				}
			}
			if leased < 100 {
				t.Errorf("%s: leases have decided only %d checks", name, leased)
			}
		}
	})
}
