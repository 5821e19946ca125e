package model

import "testing"

// TestRepeatAfterTierGainedSlots repeats a reservation whose tier had no concurrency limit. The rename
// removes the tier.
func TestRepeatAfterTierGainedSlots(t *testing.T) {
	config := userPolicy(requestQuota("a", 51), Limit{Name: "slots", InFlight: 2})
	config.Policies[0].Tiers = map[string]Layer{"free": {Limits: []Limit{requestQuota("a", 8)}, Replace: true}}
	again := reserve{Label: 1, User: "ann", Tier: "free", Tokens: 1, ID: "id"}
	replay(t, on(onSingle, config, again, renameLimit{Name: "a", To: "b"}, again))
}
