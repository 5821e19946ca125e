package overview

// A Gap is a limit that is configured, but does not apply to the requests that the cluster receives.
type Gap struct {
	// Kind is "attribute" if the policy needs one that no caller sends, "unit" if one is never charged,
	// "tier" if requests have an unknown one, "in_flight" if a concurrency limit gets only plain checks,
	// "price" if calls have usage without a price, "unmatched" if requests match no policy or narrowly
	// miss one, "refused" if a listener refuses a caller, or "claim" if JWTs lack an attribute.
	// Node.Examine also reports limits that are "off". Behind Envoy it is also "descriptor" if the
	// policy's attributes arrive separately, "after" for zero hits without cost.after, or "hits" for a charge
	// without hits, or hits that count in two units.
	Kind string `json:"kind"`
	// Policy is empty unless the gap concerns one. For "unmatched" it is the nearest.
	Policy string `json:"policy,omitempty"`
	// Name is that of the attribute, unit, tier or price.
	Name   string `json:"name,omitempty"`
	Fact   string `json:"fact"`
	Remedy string `json:"remedy"`
	// MayBeIntended is set if a correct configuration can have the gap too.
	MayBeIntended bool `json:"may_be_intended,omitempty"`
}
