package model

import "testing"

// These sequences repeat requests with their IDs.

func TestRepeatedRefund(t *testing.T) {
	replay(t, on(onSingle, userPolicy(tokenQuota("a", 100)),
		check{User: "ann", Tokens: 20}, checkWithID, refund{Of: 1, WithID: true}, refund{Of: 1, WithID: true}))
}

func TestKnownIDWithOtherCosts(t *testing.T) {
	replay(t, on(onSingle, userPolicy(tokenQuota("a", 100)), checkWithID, check{User: "ann", Tokens: 6000, ID: checkWithID.ID}))
}

func TestRequestIdentity(t *testing.T) {
	for _, target := range []target{onNode, onCluster, onMemory, onRedis} {
		t.Run(string(target), func(t *testing.T) {
			config := withOrg(userPolicy(tokenQuota("a", 100)), tokenQuota("a", 300))
			replay(t, on(target, with(config, func(p *Policy) { p.Billed = true }),
				check{User: "ann", Tokens: 20}, checkWithID, checkWithID,
				check{Via: 1, User: "ann", Tokens: 7, ID: checkWithID.ID},
				check{Via: 1, User: "bob", Tokens: 5, ID: checkWithID.ID},
				reserve{Label: 2, User: "ann", Tokens: 5, ID: checkWithID.ID}, settle{Of: 2, Tokens: 3},
				refund{Of: 1, WithID: true}, refund{Of: 1, Via: 2, WithID: true},
			))
		})
	}
}

func TestFullMemoryForIDs(t *testing.T) {
	replay(t, on(onNode, userPolicy(tokenQuota("a", 100)), checkWithID, flood{}, checkWithID))
}

// The bill cannot tell the second refund from a retry of the first.
func TestUnrememberedRefundIsBilledOnce(t *testing.T) {
	config := with(userPolicy(tokenQuota("a", 100)), func(p *Policy) { p.Billed = true })
	replay(t, on(onNode, config, flood{}, checkWithID, refund{Of: 1, WithID: true}, checkWithID, refund{Of: 1, WithID: true}))
}

func TestRepeatAfterNewLimit(t *testing.T) {
	for _, target := range []target{onSingle, onMemory, onRedis} {
		t.Run(string(target), func(t *testing.T) {
			replay(t, on(target, withOrg(userPolicy(tokenQuota("a", 100)), tokenQuota("a", 300)),
				checkWithID, addLimit{Limit: requestQuota("b", 7)}, checkWithID))
		})
	}
}

func TestChargeAfterWithIDAndSeveralKeys(t *testing.T) {
	replay(t, on(onSingle, with(withOrg(userPolicy(tokenQuota("a", 3)), tokenQuota("a", 100)), chargedAfter), checkWithID))
}

func TestRepeatedChargeAfter(t *testing.T) {
	replay(t, on(onCluster, with(userPolicy(tokenQuota("a", 100)), chargedAfter), checkWithID, checkWithID))
}
