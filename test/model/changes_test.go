package model

import (
	"testing"
	"time"

	"github.com/drossel-dev/drossel/test/machine"
)

// withFreeList gives the policy a tier "free" that has only the quota "a", and a tier "pro".
func withFreeList(c Config, pro ...Limit) Config {
	return with(c, func(p *Policy) {
		p.Tiers = map[string]Layer{"free": {Replace: true, Limits: []Limit{tokenQuota("a", 50)}}, "pro": {Limits: pro}}
	})
}

func inTier(tier string, n int64) check { return check{User: "ann", Tier: tier, Tokens: n} }

func TestAnswersDescribeNoLimitThatTheTierLacks(t *testing.T) {
	everywhere(t, withFreeList(userPolicy(tokenQuota("a", 100), requestQuota("b", 5)), Limit{Name: "b", Quota: "6/month"}),
		check{Label: 1, User: "ann", Tier: "free", Tokens: 5}, refund{Of: 1}, inTier("free", 0),
		check{User: "ann", Tier: "free", Tokens: 5, ID: "id"}, check{User: "ann", Tier: "free", Tokens: 5, ID: "id"})
}

func TestLimitThatTheTierLacksIsLeftAlone(t *testing.T) {
	for name, pro := range map[string]Limit{"rate": {Name: "b", Rate: "20/d"}, "window": {Name: "b", Quota: "20/day"}} {
		t.Run(name, func(t *testing.T) {
			everywhere(t, withFreeList(userPolicy(tokenQuota("a", 100), tokenRate("b", "100/s")), pro),
				inTier("pro", 5), inTier("free", 5), pass{time.Second}, inTier("pro", 5), inTier("", 1))
		})
	}
}

func TestLateRefundOfABusyBucket(t *testing.T) {
	everywhere(t, userPolicy(tokenRate("a", "100/min")),
		check{Label: 1, User: "ann", Tokens: 20}, tokens(50), pass{7 * time.Second}, tokens(1), refund{Of: 1})
}

func TestRefundLeavesNewerLimitsAlone(t *testing.T) {
	everywhere(t, userPolicy(tokenQuota("a", 100)),
		tokens(13), pass{time.Millisecond}, renameLimit{Name: "a", To: "b"}, check{Label: 1, User: "ann", Tokens: 8},
		pass{time.Millisecond}, rollback{}, refund{Of: 1})
	everywhere(t, userPolicy(tokenQuota("a", 100)),
		check{Label: 1, User: "ann", Tokens: 8}, pass{time.Millisecond}, addLimit{Limit: tokenQuota("b", 50)},
		tokens(13), refund{Of: 1}, tokens(1))
}

func TestDenialByAnotherKeyEndsNoDraining(t *testing.T) {
	for name, denied := range map[string]step{
		"check": tokens(1), "request ID": check{User: "ann", Tokens: 1, ID: "id"},
		"reservation": reserve{Label: 1, User: "ann", Tokens: 1},
	} {
		t.Run(name, func(t *testing.T) {
			everywhere(t, withOrg(userPolicy(tokenRate("a", "8/d")), tokenRate("a", "100/min")),
				tokens(8), pass{time.Millisecond}, setLimit{Policy: 1, Limit: tokenRate("a", "100/d")}, denied,
				check{User: "bob", Tokens: 1})
		})
	}
}

func TestCheckOfSeveralKeysIsSpentAtOnce(t *testing.T) {
	everywhere(t, withOrg(userPolicy(tokenRate("a", "50/h")), tokenRate("a", "100/h")),
		check{Label: 1, User: "ann", Tokens: 5}, refund{Of: 1}, tokens(5), pass{time.Second}, tokens(1))
}

func TestDeniedExtensionIsNotCachedForItsTotal(t *testing.T) {
	replay(t, backToBackOn(onMemory, userPolicy(tokenRate("a", "8/min")),
		tokens(1), reserve{Label: 1, User: "ann", Tokens: 1}, extend{Of: 1, Tokens: 8}, tokens(8)))
}

func TestRepeatedCheckIsNeverChargedToANewLimit(t *testing.T) {
	repeated := check{User: "ann", Tokens: 5, ID: "id"}
	everywhere(t, withOrg(userPolicy(tokenQuota("a", 100)), tokenQuota("a", 200)),
		repeated, addLimit{Limit: tokenQuota("b", 50)}, repeated, repeated)
}

func TestRefundAtANodeThatHasJustLearnedThePolicies(t *testing.T) {
	for _, target := range []target{onNode, onCluster} {
		seq := on(target, userPolicy(tokenQuota("a", 100)), renameLimit{Name: "a", To: "b"},
			check{Label: 1, User: "ann", Tokens: 13}, restart{}, refund{Of: 1, Via: 2})
		seq.Revisions = true
		replay(t, seq)
	}
}

func TestStoredRateReplacesAStoredQuota(t *testing.T) {
	replay(t, on(onNode, userPolicy(slidingTokens("100/h")), storeQuota("a", 100), tokens(5),
		override{User: "ann", Layer: Layer{Limits: []Limit{{Name: "a", Rate: "50/min"}}}}))
}

func TestRefundThatIsSentTwiceAgesByTheDecisionClock(t *testing.T) {
	for via := range 3 { // some node does not know the override yet
		replay(t, on(onCluster, userPolicy(tokenRate("a", "8/s")),
			override{User: "ann", Layer: Layer{Limits: []Limit{{Name: "a", Rate: "9/s"}}}},
			check{Label: 1, User: "ann", Tokens: 5}, pass{time.Millisecond}, refund{Of: 1, Via: via}))
	}
}

func TestOverrideKeepsItsLimitsWhenItsTierIsGone(t *testing.T) {
	config := userPolicy(tokenQuota("a", 100), tokenQuota("b", 200), tokenQuota("c", 300))
	replay(t, on(onNode, withProTier(config, "400/month"),
		override{User: "ann", Layer: Layer{Tier: "pro"}}, storeQuota("b", 70), removeLimit{Name: "a"},
		storeQuota("c", 80), tokens(1), rollback{}, tokens(1)))
}

// A node replays recent request IDs to a new owner, with the limits that they had.
func TestReplayAppliesNoLimits(t *testing.T) {
	machine.Sweep(t)
	c := with(userPolicy(tokenRate("a", "10001/s")), func(p *Policy) {
		p.Tiers = map[string]Layer{"free": {Limits: []Limit{{Name: "a", Rate: "5001/d"}}}}
	})
	for _, c.Policies[0].After = range []bool{false, true} {
		for node := range 4 {
			replay(t, on(onCluster, c, join{}, checkWithID, check{User: "ann", Tier: "free", Tokens: 150}, restart{Node: node}))
		}
	}
}

func TestCancelLeavesOtherLimits(t *testing.T) {
	replay(t, on(onSingle, userPolicy(requestQuota("a", 100), requestQuota("b", 50)),
		removeLimit{Name: "b"}, reserve{Label: 1, User: "ann", Tokens: 5}, rollback{}, check{User: "ann", Tokens: 3},
		rollback{}, cancel{Of: 1}, rollback{}))
}

func TestSettlementReachesLimitThatTheTierLacks(t *testing.T) {
	for _, end := range []step{cancel{Of: 1}, settle{Of: 1, Tokens: 5}, settle{Of: 1, Tokens: 40}} {
		replay(t, on(onSingle, with(userPolicy(tokenQuota("a", 100), tokenQuota("b", 50)), func(p *Policy) {
			p.Tiers = map[string]Layer{"free": {Replace: true, Limits: []Limit{tokenQuota("a", 20)}}}
		}), renameLimit{Name: "a", To: "c"}, reserve{Label: 1, User: "ann", Tier: "free", Tokens: 20}, rollback{}, end))
	}
}

// Leased tokens that come back must not reduce usage that a new window has capped.
func TestLeaseReturnsAfterUsageIsCapped(t *testing.T) {
	org := Config{Policies: []Policy{{Name: "org", Key: "org", Limits: []Limit{tokenQuota("a", 51)}}}}
	replay(t, sequence{Target: onCluster, Leased: true, Config: org, Steps: []step{
		load{User: "eve", Checks: 200, Gap: 3 * time.Millisecond}, setLimit{Limit: tokenQuota("a", 301)},
		load{User: "eve", Checks: 60, Gap: time.Millisecond},
		setLimit{Limit: Limit{Name: "a", Unit: Tokens, Quota: "51/day"}}, check{User: "eve", Tokens: 1},
	}})
}
