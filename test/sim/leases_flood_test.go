package sim

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/drossel-dev/drossel/bucket/policy"
	"github.com/drossel-dev/drossel/test/machine"
)

// A client that is over one of its limits is denied at the node that it reaches. Its other limit is too small
// for a lease or an allowance.
func TestFloodStaysAtItsNode(t *testing.T) {
	machine.Sweep(t)
	limits := []string{
		"[{rate: 5/min}]",
		"[{rate: 5/min, algorithm: sliding_window}]",
		"[{rate: 5/min, algorithm: fixed_window}]",
		"[{rate: 5/min, algorithm: first_hit_window}]",
		"[{rate: 5/min, algorithm: pacer}]",
		"[{quota: 5/day}]",
		"{requests: 100/min, tokens: 50/min}",
	}
	text := "version: 1\npolicies:\n  other: {key: [k], limits: [{rate: 9/min}]}\n"
	for i, l := range limits {
		text += fmt.Sprintf("  one%d: {key: [k], limits: %s}\n  two%[1]d: {key: [k], limits: %[2]s, with: [other]}\n", i, l)
	}
	synctest.Test(t, func(t *testing.T) {
		s := startNodes(t, text, nil)
		served := func() (checks uint64) {
			for _, m := range s.ready() {
				checks += m.Stats().Served
			}
			return checks
		}
		for i := range 4 * len(limits) {
			name, key, reserves := fmt.Sprint([]string{"one", "two"}[i%2], i/4), fmt.Sprint(i), i%4 >= 2
			req := policy.Request{Policy: name, Attributes: map[string]string{"k": key}, NoWait: true}
			if i/4 == len(limits)-1 {
				req.Costs = map[string]int64{"tokens": 10}
			}
			const checks = 600
			var before uint64
			var d policy.Decision
			for n := range 100 + checks {
				if n == 100 { // the nodes have noticed the flood
					before = served()
				}
				time.Sleep(2 * ms)
				if m := s.ready()[n%3]; reserves {
					known := policy.ReserveRequest{Request: req, Known: req.Costs}
					known.Costs = nil
					r, _ := m.Reserve(t.Context(), known)
					d = r.Decision
				} else {
					d = s.ask(m, name, key, req)
				}
			}
			if forwarded := served() - before; forwarded > checks/10 {
				t.Errorf("%s, reserves %t: %d messages for %d requests", name, reserves, forwarded, checks)
			}
			req.CheckOnly = true
			want := s.ask(s.ready()[0], name, key, req)
			if d.Allowed || d.Policy != name || (d.RetryAfter-want.RetryAfter).Abs() > 10*ms {
				t.Errorf("%s, reserves %t: got %+v, and from the owner %+v", name, reserves, d, want)
			}
		}
	})
}
