package sim

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/drossel-dev/drossel/bucket/policy"
	"github.com/drossel-dev/drossel/node"
)

const conditionalPolicies = `
version: 1
policies:
  plain: {key: [k], consistency: direct, limits: [{rate: 1000/h}]}
  queue: {key: [k], max_wait: 1s, limits: [{rate: 1000/h}]}
  small-queue: {key: [k], max_wait: 1s, limits: [{rate: 5/h}]}
  ban: {key: [k], block_for: 1m, limits: [{rate: 1000/h}]}
  small-ban: {key: [k], block_for: 1m, limits: [{rate: 5/h}]}
  batch: {key: [k], max_wait: 1m, limits: [{rate: 1/s, burst: 10}]}
`

// receivedChecks returns how many checks the nodes have received from each other.
func (s *shop) receivedChecks() (n uint64) {
	for _, m := range s.ready() {
		n += m.Stats().Served
	}
	return n
}

// While nobody waits or is banned, a request takes the messages of a plain forwarded one. A cluster that is
// not finalized may have owners that would ignore the condition, so it takes more.
func TestUnusedQueuesAndBansTakeNoMessages(t *testing.T) {
	for _, isFinalized := range []bool{true, false} {
		synctest.Test(t, func(t *testing.T) {
			s := startNodes(t, conditionalPolicies, func(c *node.Config) { c.Unfinalized = !isFinalized })
			for kind, send := range map[string]func(*member, policy.Request) (policy.Decision, error){
				"check": func(m *member, req policy.Request) (policy.Decision, error) { return m.Check(t.Context(), req) },
				"reservation": func(m *member, req policy.Request) (policy.Decision, error) {
					r, err := m.Reserve(t.Context(), policy.ReserveRequest{Request: req, Begin: true})
					return r.Decision, err
				},
			} {
				for _, name := range []string{"plain", "queue", "small-queue", "ban", "small-ban"} {
					s.traffic.frames[checkFrames].Store(0)
					before := s.receivedChecks()
					for _, m := range s.ready() { // two of them forward it
						if d, err := send(m, policy.Request{Policy: name, Key: kind}); err != nil || !d.Allowed || d.Degraded {
							t.Fatalf("%s, %s: %+v, %v", name, kind, d, err)
						}
					}
					time.Sleep(50 * ms) // for commits
					frames, checks := s.traffic.frames[checkFrames].Load(), s.receivedChecks()-before
					if isPlain := frames == 4 && checks == 2; isPlain != (isFinalized || name == "plain") {
						t.Errorf("%s, %s, finalized %v: %d frames with %d checks", name, kind, isFinalized, frames, checks)
					}
				}
			}
		})
	}
}

// No node has heard of the key for seconds, and its bucket has the tokens of a small request.
func TestConditionalCheckDoesNotOvertake(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := startNodes(t, conditionalPolicies, nil)
		for i := range 9 {
			large, small, key := s.ready()[i/3], s.ready()[i%3], fmt.Sprint(i)
			s.ask(large, "batch", key, policy.Request{Cost: 10})
			s.loading.Go(func() {
				d := s.ask(large, "batch", key, policy.Request{Cost: 10, MaxWait: time.Minute})
				if !d.Allowed || d.Waited > 10*time.Second+100*ms {
					t.Errorf("the large request of key %s: %+v", key, d)
				}
			})
			s.loading.Go(func() {
				time.Sleep(5 * time.Second)
				d := s.ask(small, "batch", key, policy.Request{MaxWait: time.Minute})
				if !d.Allowed || d.Waited < 5*time.Second {
					t.Errorf("the small request of key %s: %+v", key, d)
				}
			})
		}
		s.loading.Wait()
	})
}
