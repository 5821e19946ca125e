package model

import (
	"testing"
	"time"

	"github.com/drossel-dev/drossel/test/machine"
)

// TestRepeatAfterPolicyChange repeats a check of several keys after their limits have changed.
func TestRepeatAfterPolicyChange(t *testing.T) {
	config := withOrg(userPolicy(requestQuota("b", 52)), Limit{Name: "a", Rate: "21/min", Sliding: true})
	again := check{Label: 1, User: "ann", Requests: 2, Tokens: 5, BillingDay: 17, ID: "id"}
	for name, s := range map[string]sequence{
		"twice":          on(onSingle, config, again, addLimit{Limit: requestQuota("c", 9)}, again, again),
		"at a new owner": on(onCluster, config, again, renameLimit{Name: "b", To: "c"}, restart{}, restart{}, again),
		"another window": on(onSingle, config, again, setLimit{Policy: 1, Limit: Limit{Name: "a", Quota: "8/month"}},
			again, pass{24 * time.Hour}),
	} {
		t.Run(name, func(t *testing.T) { replay(t, s) })
	}
}

var everyStore = []target{onSingle, onCluster, onMemory, onRedis}

// TestRepeatWhileLimitIsMissing settles with the ID of a repetition, after the limit is restored.
func TestRepeatWhileLimitIsMissing(t *testing.T) {
	machine.Sweep(t)
	again := reserve{Label: 1, User: "ann", Tokens: 10, ID: "id", Begin: true}
	slot := Limit{Name: "slots", InFlight: 1}
	repeat := func(t *testing.T, target target, config Config, change step) {
		replay(t, on(target, config, again, change, again, rollback{}, settle{Of: 1, Tokens: 3},
			reserve{Label: 2, User: "ann", Tokens: 1}))
	}
	for _, target := range everyStore {
		t.Run(string(target), func(t *testing.T) {
			repeat(t, target, userPolicy(tokenQuota("a", 100), tokenQuota("b", 50)), removeLimit{Name: "b"})
			repeat(t, target, withOrg(userPolicy(tokenQuota("a", 100)), tokenQuota("a", 50)), renamePolicy{Policy: 1, To: "other"})
			if target == onSingle || target == onCluster {
				repeat(t, target, userPolicy(tokenQuota("a", 100), slot), removeLimit{Name: "slots"})
				repeat(t, target, userPolicy(tokenQuota("a", 100), slot), removeLimit{Name: "a"})
				replay(t, on(target, userPolicy(tokenQuota("a", 100)), again, addLimit{Limit: slot}, again,
					settle{Of: 1, FirstID: true}, reserve{Label: 2, User: "ann"}))
			}
		})
	}
}

// TestRefundCreatesNoQuota refunds a check that a window was not charged for in full.
func TestRefundCreatesNoQuota(t *testing.T) {
	first, later := check{Label: 1, User: "ann", Tokens: 20}, check{User: "ann", Tokens: 30}
	inTier := func(c check) check { c.Tier = "pro"; return c }
	withTier := func(layer Layer, limits ...Limit) Config {
		return with(userPolicy(limits...), func(p *Policy) { p.Tiers = map[string]Layer{"pro": layer} })
	}
	withKey := func(c Config) Config { c.APIKeys = map[string]Identity{apiKeyOf("ann"): {User: "ann"}}; return c }
	withKeys := func(c Config) Config {
		c.APIKeys = map[string]Identity{apiKeyOf("ann"): {User: "ann"}, apiKeyOf("eve"): {User: "eve"}}
		return c
	}
	replay(t, on(onCluster, userPolicy(tokenRate("a", "100/s")),
		first, pass{time.Second}, storeQuota("a", 100), later, refund{Of: 1}))
	daily := Limit{Name: "a", Quota: "25/day"}
	for _, target := range everyStore {
		for name, s := range map[string]sequence{
			"a revision changes the window": on(target, userPolicy(tokenRate("a", "100/s")),
				first, pass{time.Second}, setLimit{Limit: tokenQuota("a", 100)}, later, refund{Of: 1}),
			"the API key gets another tier": on(target, withKey(withTier(Layer{Limits: []Limit{tokenQuota("a", 100)}},
				tokenRate("a", "100/s"))), first, pass{time.Second}, setAPIKey{User: "ann", Tier: "pro"}, later, refund{Of: 1}),
			"the API key is revoked": on(target, withKeys(userPolicy(tokenQuota("a", 100))),
				first, setAPIKey{User: "ann", Revoke: true}, pass{time.Second}, later, refund{Of: 1}, setAPIKey{User: "ann"}, later),
			"the tier gains a limit": on(target,
				withTier(Layer{Replace: true, Limits: []Limit{tokenQuota("a", 200)}}, tokenQuota("a", 100), tokenQuota("b", 50)),
				inTier(first), renameLimit{Name: "a", To: "c"}, inTier(later), refund{Of: 1}),
			"another tier has another window": on(target, withTier(Layer{Limits: []Limit{daily}}, tokenQuota("a", 100)),
				first, later, pass{time.Second}, inTier(check{User: "ann", Tokens: 1}), refund{Of: 1},
				inTier(check{User: "ann", Tokens: 1})),
		} {
			t.Run(string(target)+"/"+name, func(t *testing.T) { replay(t, s) })
		}
	}
}

func TestRepeatAfterSlotHasExpired(t *testing.T) {
	again := reserve{Label: 1, User: "ann", Tokens: 1, ID: "id", Life: 10 * time.Second, Begin: true}
	slot, expiry, other := Limit{Name: "slots", InFlight: 1}, pass{15 * time.Second}, reserve{Label: 2, User: "ann"}
	replay(t, on(onSingle, userPolicy(tokenQuota("a", 100), slot), renamePolicy{To: "other"}, again, expiry, other, again))
	for _, target := range []target{onSingle, onCluster} {
		replay(t, on(target, userPolicy(tokenQuota("a", 100)), addLimit{Limit: slot}, again, expiry, other, again))
		replay(t, on(target, userPolicy(tokenQuota("a", 100)), again, addLimit{Limit: slot}, expiry, other, again))
	}
}

func TestRepeatAfterSlotsWereRenamed(t *testing.T) {
	again := reserve{Label: 1, User: "ann", Tokens: 1, ID: "id"}
	replay(t, on(onSingle, userPolicy(Limit{Name: "slots", InFlight: 2}), again, renameLimit{Name: "slots", To: "other"}, again))
}

func TestRepetitionIsBilledUnderRenamedPolicy(t *testing.T) {
	again := reserve{Label: 1, User: "ann", Tokens: 3, ID: "id", Begin: true}
	for _, limit := range []Limit{{Name: "slots", InFlight: 1}, tokenQuota("a", 100)} {
		config := with(withOrg(userPolicy(limit), limit), func(p *Policy) { p.Billed = true })
		replay(t, on(onNode, config, again, renamePolicy{Policy: 1, To: "other"}, again))
	}
}

// TestRepeatAfterLateBegin begins an expired reservation whose only limit has been renamed.
func TestRepeatAfterLateBegin(t *testing.T) {
	again := reserve{Label: 1, User: "ann", Tokens: 3, ID: "id", Life: 10 * time.Second}
	for _, target := range everyStore {
		replay(t, on(target, userPolicy(requestQuota("a", 100)),
			again, pass{15 * time.Second}, renameLimit{Name: "a", To: "b"}, begin{Of: 1}, again))
	}
}

// TestRepeatWithAnotherKey repeats a check of one key after a second policy has got its first limit.
func TestRepeatWithAnotherKey(t *testing.T) {
	for _, target := range []target{onSingle, onCluster} {
		replay(t, on(target, withOrg(userPolicy(Limit{Name: "slots", InFlight: 1}), tokenQuota("a", 100)),
			checkWithID, addLimit{Limit: tokenQuota("b", 50)}, checkWithID))
	}
}

// TestRepeatAfterExpiryOfRemovedSlot reserves anew, although an earlier revision lacked the policy.
func TestRepeatAfterExpiryOfRemovedSlot(t *testing.T) {
	again := reserve{Label: 1, User: "ann", Tokens: 5, ID: "id", Life: 10 * time.Second}
	replay(t, on(onSingle, userPolicy(requestQuota("a", 100), Limit{Name: "slots", InFlight: 2}),
		renamePolicy{To: "other"}, again, pass{15 * time.Second}, removeLimit{Name: "slots"}, again))
}

// twoBilled has two billed policies, of which the first has the second in its `with`.
func twoBilled(target target) Config {
	c := withOrg(userPolicy(tokenQuota("a", 100)), tokenQuota("a", 8))
	for i := range c.Policies {
		c.Policies[i].Billed = target != onSingle
	}
	return c
}

func TestRepeatAfterWithHasChanged(t *testing.T) {
	machine.Sweep(t)
	reserved := reserve{Label: 1, User: "ann", Tokens: 5, ID: "id", Begin: true}
	exhaust := check{Policy: 1, User: "bob", Tokens: 8}
	for _, target := range everyStore {
		for name, steps := range map[string][]step{
			"added":                {toggleWith{}, checkWithID, toggleWith{}, checkWithID},
			"added and full":       {toggleWith{}, exhaust, checkWithID, toggleWith{}, checkWithID},
			"removed":              {checkWithID, toggleWith{}, checkWithID, toggleWith{}, checkWithID},
			"renamed":              {checkWithID, renamePolicy{Policy: 1, To: "other"}, checkWithID},
			"reservation, removed": {reserved, toggleWith{}, reserved, settle{Of: 1, Tokens: 3}},
			"reservation, added":   {toggleWith{}, reserved, toggleWith{}, reserved, settle{Of: 1, Tokens: 3}},
		} {
			t.Run(string(target)+"/"+name, func(t *testing.T) { replay(t, on(target, twoBilled(target), steps...)) })
		}
	}
}

func TestRepetitionIsNotBilledByUnmeteredPolicy(t *testing.T) {
	replay(t, on(onNode, twoBilled(onNode), toggleBilled{Policy: 1}, checkWithID, toggleWith{}, checkWithID))
}

func TestRepeatWithAnotherKeyInQueues(t *testing.T) {
	for _, before := range []step{pass{}, check{Policy: 1, User: "bob", Tokens: 8}} {
		seq := on(onCluster, twoBilled(onCluster), toggleWith{}, before, checkWithID, toggleWith{}, checkWithID)
		seq.Queues = true
		replay(t, seq)
	}
}

func TestRefundAfterItsKeysOrCostsHaveChanged(t *testing.T) {
	machine.Sweep(t)
	first := check{Label: 1, User: "ann", Model: "large", Tokens: 2}
	for _, target := range everyStore {
		c := with(twoBilled(target), func(p *Policy) { p.Weights = map[string]int64{"large": 3} })
		c.Prices = map[string]int64{"large": 1000}
		for name, steps := range map[string][]step{
			"added":    {toggleWith{}, first, toggleWith{}, tokens(5), refund{Of: 1}},
			"removed":  {first, toggleWith{}, refund{Of: 1, WithID: true}, toggleWith{}, refund{Of: 1}},
			"repriced": {first, tokens(5), reprice{Weight: 5, Price: 3000}, refund{Of: 1}},
		} {
			t.Run(string(target)+"/"+name, func(t *testing.T) { replay(t, on(target, c, steps...)) })
		}
	}
}
