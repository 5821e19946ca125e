package audit

import (
	"strings"
	"time"

	"github.com/drossel-dev/drossel/transport/access"
)

// A Record describes one change. It never contains a secret, an access token or a secret key part.
type Record struct {
	Time time.Time `json:"time"`
	// Node is the node through which the change was made.
	Node string `json:"node"`
	// Action names the change, such as "token.revoke". Later versions may add actions.
	Action string `json:"action"`
	// Outcome is Done, Partly or Failed. Unless it is Done, Detail explains what is missing.
	Outcome string `json:"outcome"`
	Detail  string `json:"detail,omitempty"`

	// Via is ViaAPI, ViaProgram, or the source of a node's own policies, such as "file
	// limits.yaml".
	Via string `json:"via"`
	// Token is the name of the caller's access token, or "" if none was needed. From is the remote
	// address of the connection. Reason is free text from the caller.
	Token  string `json:"token,omitempty"`
	From   string `json:"from,omitempty"`
	Reason string `json:"reason,omitempty"`

	// Name identifies what was changed: a policy file, the policy of a key or a breaker, a network, or an
	// access token. For an API key it is a prefix of its hash.
	Name string `json:"name,omitempty"`
	// Policies names the policies that were added, changed or deleted.
	Policies []string `json:"policies,omitempty"`
	// Key has the parts of the key that was reset, or whose override was changed. A secret part is "...".
	Key []string `json:"key,omitempty"`
	// Forgotten is set if Key and Reason were erased with the customer's data.
	Forgotten bool `json:"forgotten,omitempty"`
	// Before and After summarize the old and the new state: a policy revision, a key's limits, or
	// an access token's permissions.
	Before string `json:"before,omitempty"`
	After  string `json:"after,omitempty"`

	bulk bool // it is part of an import
}

// Values of Record.Action.
const (
	PolicyApply    = "policy.apply"    // policies were applied to the cluster
	PolicyRollback = "policy.rollback" // an earlier revision was applied again
	PolicyWithdraw = "policy.withdraw" // the nodes use their own policy sources again
	PolicySource   = "policy.source"   // the node's own source, such as a file, has changed
	LimitsSet      = "limits.set"      // an override was set
	LimitsRemove   = "limits.remove"   // an override was removed
	LimitsExpire   = "limits.expire"   // a temporary override has ended
	LimitsOff      = "limits.off"      // the limits of a name, or all, were turned off
	LimitsOn       = "limits.on"       // they were turned on before their expiry
	BreakerOpen    = "breaker.open"    // all requests of a policy are denied
	BreakerClose   = "breaker.close"
	BlockAdd       = "block.add" // all requests from a network are denied
	BlockRemove    = "block.remove"

	BlockListImport = "block-list.import"
	BlockListRemove = "block-list.remove"

	TokenNew       = "token.new"
	TokenRevoke    = "token.revoke"
	APIKeySet      = "api_key.set" // an API key was assigned to a user
	APIKeyRevoke   = "api_key.revoke"
	CustomerSet    = "customer.set"
	CustomerRemove = "customer.remove"
	CustomerRefund = "customer.refund"
	KeyForget      = "key.forget"    // a customer's data was erased
	KeyReset       = "key.reset"     // the usage of a key was cleared
	CreditsAdd     = "credits.add"   // a balance was topped up
	MemberForget   = "member.forget" // a permanently lost member was removed
	SecretAdd      = "secret.add"    // a node also accepts a new cluster secret
	SecretUse      = "secret.use"    // the node uses the new secret
	SecretRemove   = "secret.remove" // the node accepts only one secret again

	// Versions of a setting that were created independently were combined.
	LimitsMerge   = "limits.merge"
	APIKeyMerge   = "api_key.merge"
	StateImport   = "state.import" // by an import, which only counts them
	CustomerMerge = "customer.merge"

	UpgradeFinalize = "upgrade.finalize" // the cluster version was raised
	Gap             = "audit.gap"        // records were dropped, as Detail describes
	StateBackup     = "state.backup"     // the state of the cluster was downloaded
)

// Values of Record.Outcome.
const (
	Done   = "done"
	Partly = "partly" // the change had not reached all nodes yet
	Failed = "failed" // the change may have had no effect
)

// Values of Record.Via, other than policy sources.
const (
	ViaAPI     = "api"
	ViaProgram = "program" // the program that embeds the node
	ViaMerge   = "merge"   // nobody: two versions of a setting have met
	ViaExpiry  = "expiry"  // nobody: a temporary change has ended
)

const (
	kindLimits = "limits"
	kindResets = "resets" // applications may make many, which must not evict other records
	kindOther  = "other"
)

var kinds = []string{kindOther, kindLimits, kindResets}

// forget erases the key, and the texts that may mention it.
func (r *Record) forget() {
	r.Key = nil
	r.Reason = ""
	r.Detail = ""
	r.Forgotten = true
}

// IsOfCustomer reports whether r describes a refund or a change of a record. Its Key is the customer's ID.
func (r *Record) IsOfCustomer() bool { return strings.HasPrefix(r.Action, "customer.") }

// kind returns the category whose bound applies to r.
func (r *Record) kind() string {
	if r.Action == KeyReset || r.Action == CustomerRefund {
		return kindResets
	}
	if strings.HasPrefix(r.Action, "limits.") || strings.HasPrefix(r.Action, "api_key.") || r.IsOfCustomer() {
		return kindLimits
	}
	if r.Action == CreditsAdd {
		return kindLimits
	}
	return kindOther
}

// setAuthor records who has requested the change, unless Via is already set.
func (r *Record) setAuthor(who access.Who) {
	switch {
	case r.Via != "":
		return
	case who == access.Who{}:
		r.Via = ViaProgram
	default:
		r.Via = ViaAPI
		r.Token = who.Token
		r.From = who.Address
		r.Reason = who.Reason
	}
}
