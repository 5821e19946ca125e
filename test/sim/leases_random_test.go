package sim

import (
	"cmp"
	"fmt"
	"testing"
	"testing/synctest"

	"github.com/drossel-dev/drossel/bucket/policy"
	"github.com/drossel-dev/drossel/test/machine"
)

// TestRandom holds random clusters under random faults against the oracle: nobody is admitted that one bucket would
// have refused, but for what the faults allow. Afterwards nothing stays lent.
func TestRandom(t *testing.T) {
	first, last := uint64(1), uint64(cmp.Or(*seeds, machine.Seeds(2, 3, 5)))
	if machine.Brief() && *seeds == 0 {
		first = last // the first seed uses no lease
	}
	if *seed != 0 {
		first, last = *seed, *seed
	}
	var sum counts
	var sent messages
	var forgiven, worst int64
	for seed := first; seed <= last; seed++ {
		t.Run(fmt.Sprint("seed=", seed), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				st, v := random(t, drawScenario(seed))
				sum.join(&st.all)
				sent.checks += st.messages.checks
				sent.requests += st.messages.requests
				forgiven += v.forgiven
				worst = max(worst, v.over)
			})
		})
	}
	if *seed == 0 && sum.admittedBy[policy.Lease] == 0 {
		t.Error("no lease was used, so this has shown nothing of them")
	}
	t.Logf("%v; %d checks and %d lease requests sent; faults allowed %d tokens, the worst over-admission was %d",
		&sum, sent.checks, sent.requests, forgiven, worst)
}
