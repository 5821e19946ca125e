package model

import (
	"testing"
	"time"
)

// TestRepeatAfterTierGainedSlots repeats a reservation whose tier had no concurrency limit. The rename
// removes the tier.
func TestRepeatAfterTierGainedSlots(t *testing.T) {
	config := userPolicy(requestQuota("a", 51), Limit{Name: "slots", InFlight: 2})
	config.Policies[0].Tiers = map[string]Layer{"free": {Limits: []Limit{requestQuota("a", 8)}, Replace: true}}
	again := reserve{Label: 1, User: "ann", Tier: "free", Tokens: 1, ID: "id"}
	replay(t, on(onSingle, config, again, renameLimit{Name: "a", To: "b"}, again))
}

// TestRepeatAfterRenameRenewsNoSlot lets the node renew the slot of a repetition after in_flight was renamed.
func TestRepeatAfterRenameRenewsNoSlot(t *testing.T) {
	again := reserve{Label: 1, User: "ann", Tokens: 1, ID: "id"}
	replay(t, on(onSingle, userPolicy(Limit{Name: "slots", InFlight: 1}), again, renameLimit{Name: "slots", To: "calls"},
		again, extend{Of: 1, Tokens: 8}, pass{7 * time.Second}, reserve{Label: 2, User: "ann"}))
}

// TestRepeatOfUncountedCheck repeats a check that no limit counted, after one was added.
func TestRepeatOfUncountedCheck(t *testing.T) {
	config := with(userPolicy(Limit{Name: "slots", InFlight: 2}), func(p *Policy) { p.Billed = true })
	again := check{Label: 1, User: "ann", Tokens: 1, ID: "id"}
	for _, target := range []target{onNode, onCluster} {
		replay(t, on(target, config, again, again, addLimit{Limit: requestQuota("a", 20)}, again, again))
	}
}

// TestRepeatJustAfterExpiry repeats a reservation that has expired, while its owner still knows its slot.
func TestRepeatJustAfterExpiry(t *testing.T) {
	config := withOrg(userPolicy(Limit{Name: "slots", InFlight: 2}), requestQuota("b", 300))
	again := reserve{Label: 1, User: "ann", Tokens: 5, ID: "id", Life: 10 * time.Second}
	replay(t, on(onSingle, config, again, renamePolicy{Policy: 1, To: "other"}, pass{10 * time.Second}, again))
}

// TestRepeatKeepsOtherSlots repeats a reservation after one of its two concurrency limits was removed.
func TestRepeatKeepsOtherSlots(t *testing.T) {
	slots := Limit{Name: "slots", InFlight: 3}
	again, renewals := reserve{Label: 1, User: "ann", Tokens: 1, ID: "id"}, pass{3 * time.Second}
	for _, target := range []target{onSingle, onCluster} {
		replay(t, on(target, withOrg(with(userPolicy(tokenQuota("a", 100), slots), chargedAfter), slots),
			again, renewals, removeLimit{Name: "slots"}, renewals, again, renewals, reserve{Label: 2, User: "ann"}))
	}
}

// TestBeginKeepsOtherSlots renews a reservation after one of its two policies was renamed.
func TestBeginKeepsOtherSlots(t *testing.T) {
	slots := Limit{Name: "slots", InFlight: 3}
	replay(t, on(onSingle, withOrg(userPolicy(slots), slots),
		reserve{Label: 1, User: "ann", Life: time.Minute}, renamePolicy{To: "other"}, pass{40 * time.Second},
		begin{Of: 1}, pass{40 * time.Second}, reserve{Label: 2, User: "bob"}))
}

// TestRepeatTakesNoSlotOfLaterOverride repeats a reservation whose tier had no concurrency limit.
func TestRepeatTakesNoSlotOfLaterOverride(t *testing.T) {
	config := withProTier(userPolicy(tokenQuota("a", 100), Limit{Name: "slots", InFlight: 3}), "200/month")
	config.Policies[0].Tiers["free"] = Layer{Limits: []Limit{tokenQuota("a", 50)}, Replace: true}
	again := reserve{Label: 1, User: "ann", Tier: "free", Tokens: 1, ID: "id"}
	for _, target := range []target{onNode, onCluster} {
		replay(t, on(target, config, again, override{User: "ann", Layer: Layer{Tier: "pro"}}, again,
			reserve{Label: 2, User: "ann", Tier: "free"}))
	}
}

// TestSlotExpiresDuringLoad takes 6 s by the clock, but longer than the slot's life by the timers.
func TestSlotExpiresDuringLoad(t *testing.T) {
	replay(t, backToBackOn(onCluster, userPolicy(Limit{Name: "slots", InFlight: 2}),
		reserve{Label: 1, User: "ann", Life: 10 * time.Second}, steady("ann", 700), reserve{Label: 2, User: "ann"}))
}
