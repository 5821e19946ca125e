package overview

// A Gap is a limit that is configured, but does not apply to the requests that the cluster receives.
type Gap struct {
	// Kind is "attribute" if the policy needs one that no caller sends, "unit" if one is never charged,
	// "tier" if requests have an unknown one, "in_flight" if a concurrency limit gets only plain checks, or
	// "price" if calls have usage without a price.
	Kind string `json:"kind"`
	// Policy is empty for a tier or a price.
	Policy string `json:"policy,omitempty"`
	// Name is that of the attribute, unit, tier or price.
	Name   string `json:"name,omitempty"`
	Fact   string `json:"fact"`
	Remedy string `json:"remedy"`
	// MayBeIntended is set for a tier that resembles no known one: a basic plan often has no entry.
	MayBeIntended bool `json:"may_be_intended,omitempty"`
}
