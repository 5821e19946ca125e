package sim

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/drossel-dev/drossel/bucket"
	"github.com/drossel-dev/drossel/bucket/policy"
	"github.com/drossel-dev/drossel/test/machine"
)

// wantPausedUntil checks a key at all nodes until its pause ends, and then wants it to resume without a burst.
func (s *shop) wantPausedUntil(req policy.Request, ends time.Time) {
	s.t.Helper()
	for time.Until(ends) > 200*ms {
		for _, m := range s.ready() {
			d, err := m.Check(s.t.Context(), req)
			if err != nil || d.Refusal != policy.Paused || (d.RetryAfter-time.Until(ends)).Abs() > 50*ms {
				s.t.Fatalf("%v before the end, %s answers %+v, %v", time.Until(ends), m.name, d, err)
			}
		}
		time.Sleep(20 * ms)
	}
	time.Sleep(time.Until(ends) + 50*ms)
	admitted := 0
	for i := range 300 {
		if d, _ := s.ready()[i%2].Check(s.t.Context(), req); d.Allowed {
			admitted++
		}
	}
	if most := 1 + int(time.Since(ends)/(10*ms)); admitted == 0 || admitted > most {
		s.t.Errorf("%d are admitted after the pause, want 1 to %d", admitted, most)
	}
}

func (s *shop) pause(req policy.Request, d time.Duration) (ends time.Time) {
	s.t.Helper()
	ends = time.Now().Add(d)
	if _, err := s.ready()[0].Pause(s.t.Context(), req, d); err != nil {
		s.t.Fatal(err)
	}
	return ends
}

func TestPauseRecallsLeasesAndAllowances(t *testing.T) {
	machine.Sweep(t)
	synctest.Test(t, func(t *testing.T) {
		s := newShop(t, nil)
		req := policy.Request{Policy: "partner", Key: "ordinary"}
		s.mustWarm(req.Policy, req.Key)
		s.wantPausedUntil(req, s.pause(req, 4*time.Second))

		s.idle.Store(true)
		req = policy.Request{Policy: "inline", Key: "hot", Limit: &bucket.Limit{Count: 100, Per: time.Second, Burst: 1e5}}
		leased := 0
		for i := range 900 {
			if d, _ := s.ready()[i%3].Check(t.Context(), req); d.DecidedBy == policy.Lease {
				leased++
			}
			time.Sleep(ms)
		}
		if leased == 0 {
			t.Fatal("the key is not leased")
		}
		s.wantPausedUntil(req, s.pause(req, time.Second))
	})
}

func TestPauseSurvivesItsOwner(t *testing.T) {
	machine.Heavy(t)
	for name, age := range map[string]time.Duration{"not yet replicated": 0, "replicated": time.Second} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				s := startNodes(t, shopPolicies, nil)
				req := policy.Request{Policy: "partner", Key: "ann"}
				owner := s.ask(s.ready()[0], req.Policy, req.Key, req).Node
				ends := s.pause(req, 15*time.Second)
				time.Sleep(age)
				s.crash(owner)
				s.wantPausedUntil(req, ends)
			})
		})
	}
}

func TestGuestsObeyPauses(t *testing.T) {
	machine.Heavy(t)
	withGuests(t, shopPolicies, func(t *testing.T, r *largeRun, owners, guests []*instance) {
		req := policy.Request{Policy: "partner", Key: "ann"}
		if _, err := guests[0].Pause(t.Context(), req, time.Minute); err != nil {
			t.Fatal(err)
		}
		if n := admitting(t, r.running(), req); n != 0 {
			t.Errorf("%d instances admit a paused key", n)
		}
		if _, err := guests[1].Reset(t.Context(), policy.ResetRequest{Policy: req.Policy, Key: req.Key}); err != nil {
			t.Fatal(err)
		}
		if n := admitting(t, r.running(), req); n != len(owners)+len(guests) {
			t.Errorf("%d instances admit the key after a reset", n)
		}
	})
}
