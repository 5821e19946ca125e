package policy

// A ResetRequest names a key whose usage is to be cleared.
type ResetRequest struct {
	// Policy is required. Policies that are decided with it keep their usage.
	Policy string
	// Key, Parts and Attributes identify the key as in a Request. An API key among the attributes
	// determines the user and the tenant. Without one, those attributes are taken as given.
	Key        string
	Parts      []string
	Attributes map[string]string
	// Name selects one limit of the policy. Default: all limits.
	Name string
	// Inline also resets the limit that the key's requests carry (Request.Limit). The policy need not
	// exist then.
	Inline bool
}

// Request returns a check of the key that r names.
func (r *ResetRequest) Request() Request {
	return Request{Policy: r.Policy, Key: r.Key, Parts: r.Parts, Attributes: r.Attributes}
}

// A ResetResult describes a completed reset.
type ResetResult struct {
	// Cleared reports that the key had usage. If it is false, the reset changed nothing.
	Cleared bool `json:"cleared"`
}
