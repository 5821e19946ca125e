package model

import (
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/drossel-dev/drossel/test/machine"
)

// steady is a load of about 35 checks a second at each of three nodes: enough for allowances, and too few
// for leases.
func steady(user string, checks int) load { return load{user, checks, 9 * time.Millisecond} }

// exact runs a step whose answer must equal the model's, as with consistency: direct.
type exact struct{ Step step }

func (s exact) run(r *runner) {
	if r.leased == 0 {
		r.fail(errors.New("no allowance was used since the last exact step"))
	}
	r.leased = 0
	r.seq.Leased = false
	r.model.Overrule = nil
	s.Step.run(r)
	r.seq.Leased = true
}

func TestAllowancesKeepAQuotaExact(t *testing.T) {
	for via := range 3 {
		again := steady("ann", 450)
		seq := on(onCluster, userPolicy(tokenQuota("a", 3000)), pass{time.Minute},
			check{Label: 1, User: "ann", Tokens: 7},
			again, exact{report{Via: via, User: "ann"}},
			again, exact{refund{Via: via, Of: 1}},
			again, exact{reset{User: "ann"}},
			again, exact{check{Via: via, User: "ann", Tokens: 3000 - 450 + 1}},
			again, exact{check{Via: via, User: "ann", Tokens: 3000 - 900}}, steady("ann", 6))
		seq.Leased = true
		seq.BackToBack = true
		replay(t, seq)
	}
}

// crowd sends one check for each of many new users, until all nodes can have standing allowances.
type crowd struct{}

func (crowd) run(r *runner) {
	for i := 0; i < 240 && r.active(); i++ {
		r.visitors++
		before := r.leased
		check{Via: i, User: fmt.Sprint("visitor", r.visitors), Tokens: 1}.run(r)
		r.atFirstSight += r.leased - before
		pass{25 * time.Millisecond}.run(r)
	}
}

// stay sends a user's checks to one node, slowly enough for its share to cover them. It pauses first, so that
// the node forgets the user. A load cannot show what the owner makes of reports alone: its next check at the
// owner applies the current limits. The last request costs one more than is left, so it must be denied.
type stay struct {
	Via        int
	User, Tier string
}

func (s stay) run(r *runner) {
	pass{2 * time.Second}.run(r)
	c := call{Via: s.Via, User: s.User, Tier: s.Tier, Tokens: 1}
	for i := 0; i < 12 && r.active(); i++ {
		check(c).run(r)
		pass{250 * time.Millisecond}.run(r)
	}
	for _, d := range r.model.Look(r.request(c)).Limits {
		if excess := d.remaining(d.least) + 1; c.Requests == 0 || excess < c.Requests {
			c.Requests = excess
		}
	}
	check(c).run(r)
}

func TestLoweredRateAppliesToStandingAllowances(t *testing.T) {
	machine.Sweep(t)
	rate := func(text string) Limit { return Limit{Name: "a", Rate: text} }
	config := with(userPolicy(rate("1000/min")), func(p *Policy) {
		p.Tiers = map[string]Layer{"free": {Limits: []Limit{rate("60/min")}}}
	})
	for via := range 2 { // one of them does not own the key
		for _, lowered := range [][]step{
			{setLimit{Limit: rate("60/min")}, stay{via, "ann", ""}},
			{stay{via, "ann", "free"}},
		} {
			seq := on(onCluster, config, append([]step{crowd{}, stay{via, "ann", ""}}, lowered...)...)
			seq.Leased = true
			replay(t, seq)
		}
	}
}

func TestStandingAllowancesKeepARateExact(t *testing.T) {
	machine.Sweep(t)
	for via := range 3 {
		few := func(user string) load { return load{user, 6, 0} }
		seq := on(onCluster, userPolicy(Limit{Name: "a", Rate: "100/min"}), crowd{},
			few("ann"), exact{report{Via: via, User: "ann"}},
			few("bob"), exact{reset{User: "bob"}},
			few("eve"), exact{check{Via: via, User: "eve", Requests: 95}},
			few("joe"), load{"joe", 110, 0})
		seq.Leased = true
		seq.BackToBack = true
		replay(t, seq)
	}
}
