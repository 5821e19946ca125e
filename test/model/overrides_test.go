package model

import "testing"

func TestOverrideAppliesFromFirstRequest(t *testing.T) {
	storeSlots := func(n int64) override {
		return override{User: "ann", Layer: Layer{Limits: []Limit{{Name: "slots", InFlight: n}}}}
	}
	withSlots := userPolicy(tokenQuota("a", 100), Limit{Name: "slots", InFlight: 2})
	reserveEverywhere := atEveryNode(func(via int) []step {
		return []step{reserve{Label: 1 + via, Via: via, User: "ann", Tokens: 10, Begin: true}}
	})
	afterwards := with(userPolicy(tokenQuota("a", 10)), chargedAfter)
	checkEverywhere := atEveryNode(func(via int) []step { return []step{check{Via: via, User: "ann", Tokens: 5}} })
	for name, seq := range map[string]sequence{
		"lower in_flight":  on(onCluster, withSlots, append([]step{storeSlots(1)}, reserveEverywhere...)...),
		"higher in_flight": on(onCluster, withSlots, append([]step{storeSlots(5)}, reserveEverywhere...)...),
		"charge after":     on(onNode, afterwards, storeQuota("a", 300), check{User: "ann", Tokens: 5}),
		"forwarded charge": on(onCluster, afterwards, append([]step{storeQuota("a", 300)}, checkEverywhere...)...),
		"repeated request": on(onNode, userPolicy(tokenQuota("a", 10)),
			storeQuota("a", 50), checkWithID, storeQuota("a", 100), checkWithID),
	} {
		t.Run(name, func(t *testing.T) { replay(t, seq) })
	}
}

func TestOverridesAreLayered(t *testing.T) {
	two := func() Config { return userPolicy(tokenQuota("a", 100), requestQuota("b", 50)) }
	storeDay := override{User: "ann", Layer: Layer{Limits: []Limit{{Name: "a", Starts: 17}}}}
	storePro := override{User: "ann", Layer: Layer{Tier: "pro"}}
	for name, seq := range map[string]sequence{
		"billing day over the request's tier": on(onNode, withProTier(two(), "300/month"),
			storeDay, check{User: "ann", Tier: "pro", Tokens: 1}),
		"stored tier over a billing day": on(onNode, withProTier(two(), "300/month"), storeDay, storePro, tokens(1)),
		"billing day over a stored tier": on(onNode, withProTier(two(), "300/month"), storePro, storeDay),
		"billing day and a later change": on(onNode, two(), storeDay, setLimit{Limit: tokenQuota("a", 500)}),
		"stored tier and override in the file": on(onNode, with(withProTier(two(), "300/month"), func(p *Policy) {
			p.Overrides = map[string]Layer{"ann": {Limits: []Limit{{Name: "b", Quota: "5/month"}}}}
		}), storePro),
		"override in the file after a stored tier": on(onNode, with(withProTier(two(), "300/month"), func(p *Policy) {
			p.Overrides = map[string]Layer{"ann": {Limits: []Limit{{Name: "b", Quota: "5/month"}}}}
		}), removeLimit{Name: "b"}, storePro, rollback{}),
		"removed limit": on(onNode, two(), storeQuota("a", 300), storeQuota("b", 70), removeLimit{Name: "b"}),
		"removed tier":  on(onNode, withProTier(two(), "300/month"), storePro, storeQuota("b", 70), removeLimit{Name: "a"}),
		"added limit": on(onNode, userPolicy(tokenQuota("a", 100)),
			storeQuota("a", 300), addLimit{Limit: requestQuota("b", 5)}),
	} {
		t.Run(name, func(t *testing.T) { replay(t, seq) })
	}
}

func TestSpellingsOfAPIKey(t *testing.T) {
	replay(t, on(onSingle, Config{
		Policies: []Policy{{Name: "user", Key: "api_key", Limits: []Limit{tokenQuota("a", 100)}}},
		APIKeys:  map[string]Identity{apiKeyOf("ann"): {User: "ann"}},
	}, check{User: "ann", Scheme: "Bearer ", Tokens: 5}, check{User: "ann", Scheme: "BEARER  ", Tokens: 5}))
}
