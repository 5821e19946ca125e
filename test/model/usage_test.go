package model

import (
	"testing"
	"time"
)

// everywhere replays steps on every target.
func everywhere(t *testing.T, config Config, steps ...step) {
	for _, target := range []target{onSingle, onNode, onCluster, onMemory, onRedis} {
		t.Run(string(target), func(t *testing.T) { replay(t, on(target, config, steps...)) })
	}
}

func tokens(n int64) check { return check{User: "ann", Tokens: n} }

func setRate(rate string) setLimit { return setLimit{Limit: tokenRate("a", rate)} }

func TestRaisedBucketGrantsTheDifference(t *testing.T) {
	everywhere(t, userPolicy(tokenRate("a", "5/d")), tokens(5), setRate("500/d"), tokens(1))
}

func TestRolledBackBucketKeepsItsUsage(t *testing.T) {
	everywhere(t, userPolicy(tokenRate("a", "10000/d")), setRate("10/d"), tokens(1), rollback{}, tokens(1))
}

func TestLoweredBucketDrainsAtItsOldRate(t *testing.T) {
	everywhere(t, userPolicy(tokenRate("a", "100/s")),
		tokens(100), setRate("1/d"), tokens(1), pass{time.Second / 2}, tokens(1), pass{time.Second / 2}, tokens(1), tokens(1))
}

func TestLookAppliesAChange(t *testing.T) {
	everywhere(t, userPolicy(tokenQuota("a", 100)),
		tokens(20), setLimit{Limit: Limit{Name: "a", Unit: Tokens, Quota: "7/day"}},
		look{User: "ann", Tokens: 1}, setLimit{Limit: Limit{Name: "a", Unit: Tokens, Quota: "50/day"}})
}

func TestLoweredUnderLeases(t *testing.T) {
	replay(t, sequence{Target: onCluster, Leased: true, Config: userPolicy(requestQuota("a", 300)), Steps: []step{
		load{"ann", 200, 3 * time.Millisecond}, storeQuota("a", 100), load{"ann", 200, time.Millisecond},
	}})
}

func TestDebtIsCarriedInFull(t *testing.T) {
	for name, limit := range map[string]Limit{
		"bucket": tokenRate("a", "10/h"), "quota": tokenQuota("a", 10), "sliding": slidingTokens("10/h"),
	} {
		t.Run(name, func(t *testing.T) {
			everywhere(t, userPolicy(limit), reserveTen, settle{Of: 1, Tokens: 100}, tokens(1))
		})
	}
}

func slidingTokens(rate string) Limit {
	return Limit{Name: "a", Unit: Tokens, Rate: rate, Sliding: true}
}

func TestPastUsageCountsBesideADenial(t *testing.T) {
	c := with(withOrg(userPolicy(tokenQuota("a", 100)), requestQuota("b", 1)), func(p *Policy) { p.Billed = true })
	c.Policies[0].After = true
	for _, target := range []target{onNode, onCluster, onMemory} {
		replay(t, on(target, c, tokens(30), tokens(30), tokens(30)))
	}
}

func TestLargeDebtOfASlidingWindow(t *testing.T) {
	everywhere(t, userPolicy(slidingTokens("10/min")),
		reserveTen, settle{Of: 1, Tokens: 1e6}, tokens(1), pass{7 * time.Second}, tokens(1), pass{time.Minute}, tokens(1))
}

func TestSettlementRefundsBeforeAChange(t *testing.T) {
	everywhere(t, userPolicy(tokenQuota("a", 100)),
		reserveTen, tokens(30), setLimit{Limit: Limit{Name: "a", Unit: Tokens, Quota: "20/day"}}, cancel{Of: 1})
}

func TestExpiryRefundsBeforeAChange(t *testing.T) {
	everywhere(t, userPolicy(tokenQuota("a", 100)),
		reserve{Label: 1, User: "ann", Tokens: 40, Life: 10 * time.Second}, tokens(5), pass{15 * time.Second},
		setLimit{Limit: Limit{Name: "a", Unit: Tokens, Quota: "20/day"}})
}

func TestSlidingWindowOfAnotherLength(t *testing.T) {
	everywhere(t, userPolicy(slidingTokens("50/h")), tokens(7), pass{7 * time.Second}, setLimit{Limit: slidingTokens("50/min")})
}

func TestRequestWithoutItsTier(t *testing.T) {
	pro := func(n int64) check { return check{User: "ann", Tier: "pro", Tokens: n} }
	everywhere(t, withProTier(userPolicy(Limit{Name: "a", Unit: Tokens, Quota: "10/day"}), "500/month"),
		pro(400), tokens(1), pro(1), pass{time.Minute}, pro(3), tokens(1), pro(1))
}

func TestRequestWithoutItsBillingDay(t *testing.T) {
	billed := func(n int64) check { return check{User: "ann", BillingDay: 17, Tokens: n} }
	everywhere(t, userPolicy(tokenQuota("a", 100)), billed(80), tokens(1), pass{time.Minute}, billed(1), tokens(1))
}

func TestRemovedLimitIsRestored(t *testing.T) {
	everywhere(t, userPolicy(tokenQuota("a", 100), requestQuota("b", 5), tokenRate("c", "10/min")),
		check{User: "ann", Requests: 5, Tokens: 9}, removeLimit{Name: "b"}, tokens(1), rollback{}, tokens(1),
		removeLimit{Name: "c"}, pass{7 * time.Second}, look{User: "ann", Tokens: 1}, rollback{}, tokens(5))
}

func TestChangeOfAlgorithmIsRolledBack(t *testing.T) {
	everywhere(t, userPolicy(tokenQuota("a", 1000)),
		tokens(900), setRate("100/s"), tokens(1), pass{2 * time.Second}, tokens(5), rollback{}, tokens(1))
}

func TestEndedQuotaIsNotCarriedOver(t *testing.T) {
	everywhere(t, userPolicy(Limit{Name: "a", Unit: Tokens, Quota: "100/day"}),
		tokens(40), pass{time.Minute}, setLimit{Limit: tokenQuota("a", 100)})
}
