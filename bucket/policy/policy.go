package policy

import (
	"errors"
	"time"

	"github.com/drossel-dev/drossel/bucket"
)

const (
	// MaxLimits is the maximum number of limits in a policy.
	MaxLimits = 16
	// MaxWith is the maximum number of policies that one policy links by With, directly or
	// indirectly.
	MaxWith = 8
	// MaxReplaces is the maximum number of policies that one policy replaces.
	MaxReplaces = 64
	// MaxKeyParts is the maximum number of parts in a key.
	MaxKeyParts = 16
	// MaxNameBytes is the maximum length of the name of a policy, limit or attribute.
	MaxNameBytes = 128
)

// ErrInvalidPolicy is wrapped by all errors about an invalid policy, whether written in Go or in a
// file. The message names the policy and the field.
var ErrInvalidPolicy = errors.New("invalid policy")

// A Policy is a named list of limits that apply together to one key. The zero Policy is not valid.
//
// A Policy that belongs to a Set is shared and must not be modified. The Set derives two more kinds
// of Policy from it in advance, so that a check only selects among them:
//
//  1. [Set.Match] or [Set.Policy] returns the policy as it was written.
//  2. [Policy.For] selects a variant: a copy with the limits that one request gets, which are the
//     policy's own, a tier's or an override's. A stored override, which is set at runtime, gets its
//     variant when [Policy.Stored] reads it.
//  3. A variant has up to four parts: copies with the limits that share a group of buckets. They are
//     [Policy.Enforced], [Policy.Shadowed], [Policy.InFlight] and [Policy.ShadowedInFlight].
//
// All variants have the name and key of their policy. Their parts of one kind list the same limit
// names in the same order, and a limit that a variant does not have is a placeholder that costs
// nothing (see [Policy.Lacks]). So a key has one group of buckets for each part, whatever its tier,
// and keeps its usage when the tier changes.
//
// One group for all parts would save an operation per check. But a group is leased as a whole, so
// an exhausted shadow limit or any concurrency limit would prevent leases of the enforced rates.
type Policy struct {
	// Name is 1 to MaxNameBytes of printable ASCII without spaces, quotes and backslashes. It is
	// part of the identity of the policy's buckets.
	Name string
	// Formerly is the name that the policy had before it was first renamed. The policy keeps the usage,
	// overrides and balances of that name, and requests may still use it.
	Formerly string
	// When selects the requests that the policy applies to, among those that name no policy. Not
	// excludes some of them.
	When Condition
	Not  Any
	// Key lists up to MaxKeyParts attributes whose values form the key. Their names follow the
	// rules for Name. An element may list alternatives, as in "user|ip", of which the first one
	// present is used. If Key is empty, all requests share one bucket.
	Key []string
	// OnMissing selects what happens to a request with an incomplete key.
	OnMissing OnMissing
	// Limits must all admit a request; if one denies it, none is charged. There are 1 to MaxLimits,
	// and no two may have the same name or differ only in name. A policy with Protect needs none.
	Limits []Limit
	// Unlimited admits every request. Limits must then be empty.
	Unlimited bool
	// Tiers has other limits by the value of TierAttribute (see SameTier), and Overrides by key, as
	// formatted by KeyText. An override takes precedence over a tier. Each replaces all limits or changes some
	// of them: see Plan.
	Tiers, Overrides map[string]Plan
	// With names other policies of the set that also decide the request, each with its own key. It
	// is transitive, up to MaxWith policies in total. All must admit the request; if one denies it,
	// none is charged. Their keys are built from the request's attributes, including those that an
	// explicit key supplies.
	With []string
	// Replaces names up to MaxReplaces other policies of the set. They neither count nor deny a
	// request that names no policy and matches this one, whether it is decided alone or together
	// with other requests. A policy that is itself replaced still replaces others. A policy that a
	// request names, directly or through With, is never replaced. Limits in shadow mode never replace
	// a policy with enforced ones.
	Replaces []string
	// Weights multiplies a request's cost by a factor that depends on an attribute.
	Weights Weights
	// Estimate is how much of each unit a reservation holds until typical costs are known. 0 means
	// 1,000 or a twentieth of the limit, whichever is less. Estimates overrides it by unit. See
	// EstimateOf.
	Estimate  int64
	Estimates map[string]int64
	// CostAfter charges a request's full cost when it ends, even if that puts the bucket into debt.
	// Later requests are denied until the debt is repaid.
	CostAfter bool
	// Sample is the number of checks, up to MaxSample, that share one decision per key and node. 0
	// and 1 disable sampling. One check in Sample is decided, and is charged for all checks since
	// the previous one. The others repeat the last verdict, which is at most 100 ms old, with
	// DecidedBy set to Sample. This makes a busy key cheaper, but its limits hold only on average.
	//
	// All limits must be Leased, and Sample must not exceed the smallest burst, or the decided
	// check could never be admitted.
	Sample int

	// BlockFor bans a key for this long, from a second to 366 days, once a rate limit or quota has
	// denied it. Requests during the ban are denied with the refusal Banned, consume nothing, and do
	// not extend it. 0 disables bans. It cannot be combined with Sample or bucket.LossEmpty.
	BlockFor time.Duration
	// Pausable lets callers pause a key, for example when the service that the policy protects has
	// answered 429. It cannot be combined with Strict, Sample, BlockFor, CostAfter or RedisKeys.
	Pausable bool

	// Strict configures how Redis decides, if the limits are Strict.
	Strict Strictness
	// Usage configures the metering of admitted requests. nil disables it.
	Usage *Usage

	// MaxWait is how long a request may wait in the queue, at most AnyWait. If it is 0, requests
	// are denied at once, unless the policy has Protect. Pacers without their own MaxWait inherit
	// it. It cannot be combined with Strict, Sample or CostAfter.
	MaxWait time.Duration
	// FairBy names the attributes, written as in Key, by which waiting requests take turns within a
	// tier. Default: the first of tenant, caller, user and ip that the request has and that is not
	// in Key.
	FairBy []string
	// Protect makes the policy learn its backend's concurrency limit. The policy cannot have
	// another concurrency limit. nil disables it.
	Protect *Protection

	// RedisKeys lists up to 16 patterns for keys at the Redis listener. In a pattern, * matches any
	// text, and <user> captures the attribute user. Each pattern must capture all parts of Key. If
	// several patterns match, the one with the most literal text wins. A policy with RedisKeys
	// matches requests without a policy name only if it also has a When.
	RedisKeys []string

	// The remaining fields are computed by the Set.
	when              condition
	not               []condition
	parts             []keyPart // the compiled Key
	attrs             map[string]Attribute
	formerLimits      map[string]string  // see formerLimitNames
	tierNames         map[string]string  // those of the Set
	index             int                // position in Set.sorted
	variant           int                // position in allVariants; 0 is the policy itself
	label             string             // the variant's display name
	tiers             map[string]*Policy // variants by tier
	overrides         map[string]*Policy // variants by key
	fileOverride      *Policy            // the file override that this variant includes, without any tier, or nil
	allVariants       []*Policy
	countsInvalidKeys bool        // see APIKeys.Invalid
	limitConditions   []condition // by limit; nil if no limit has a condition
	lacks             []bool      // by limit, see Lacks; nil if all are false

	// The four parts of the variant. Each is nil if the variant has no such limits.
	enforcedRates, shadowRates *Policy
	enforcedSlots, shadowSlots *Policy
	kind                       partKind // in a part: which of the four it is
	noSlots                    *Policy  // see LackedInFlight

	queue    *queueing
	hasQueue bool

	metered         []string // the units of Usage
	billsKey        bool     // see BillsKey
	billsCredential bool     // Usage.Subject names a credential
	startsBy        string   // the StartsBy that the limits share, or ""

	priced bool    // the unit Price is money
	pricer *pricer // nil unless priced
	models modelSpellings

	plain      bool     // see Plain
	units      []string // the distinct units of the limits
	knownUnits []string // all units that the set declares or counts, except Requests
	weigher    *weigher // nil without Weights
	with       []string // the transitive closure of With

	// whenReplaces is like when, but compares routes and methods verbatim. It is set only if
	// Replaces is.
	whenReplaces condition
	// writtenAsShadow keeps the file's "shadow: true" for a policy that has no limit to carry it.
	writtenAsShadow bool
	shadowOnly      bool     // see IsShadowOnly
	replacedShadows []string // the policies in Replaces that are shadowOnly
	// countedUnits maps each policy's name to the units that it and its linked policies count. The
	// entry "" covers the whole set.
	countedUnits map[string][]string
}

// Limit is one limit of a policy.
type Limit struct {
	// Name identifies the limit within its policy, and follows the rules for Policy.Name. NewSet
	// names the first unnamed limit after the policy, and appends "-2", "-3" and so on for later
	// ones.
	Name string
	// Formerly is as Policy.Formerly. It applies to the limits of this name in all tiers and overrides.
	Formerly string
	bucket.Limit
	// Unit is what the limit counts, named by the rules for Policy.Name. "" means Requests. A
	// request that gives no cost in the unit costs 0. The cost in Price is computed from the set's
	// Prices, in billionths of the currency.
	Unit string
	// When restricts the limit to matching requests. Other requests consume nothing from it.
	When Condition
	// Shadow makes the limit count but never deny; Decision.ShadowDenied reports that it would
	// have. Shadow limits have separate buckets and do not affect enforced limits. Requests that an
	// enforced limit denies are not charged to them.
	Shadow bool
	// Consistency selects who may decide the limit's checks. The zero value is Leased. A policy's
	// limits are decided together, so one Direct limit makes the whole policy Direct. Either all
	// limits are Strict, including those of tiers and overrides, or none is.
	Consistency Consistency
	// OnUnreachable is the fallback for a check that cannot be decided in time. The zero value is
	// UnreachableLocal. In a file, the default of a Strict limit is UnreachableDeny.
	OnUnreachable Unreachable
	// InFlight makes this a concurrency limit, which allows Burst requests in flight. All other
	// numbers must be 0, and Unit empty. Each reservation takes one slot until it ends. The key's
	// owner always decides, and the limit cannot be Strict.
	InFlight bool
	// Learned marks the concurrency limit that a Set derives from Policy.Protect. Burst is the
	// upper bound of the learned value. Building a new Set drops such a limit and derives it again.
	Learned bool
	// StartsBy names the attribute that holds the first day of a monthly quota's period, instead of
	// Starts. All limits of a policy that set it must use the same attribute.
	StartsBy string
	// Notify lists up to MaxThresholds percentages of a quota, in ascending order. A node with a webhook sends
	// one event for each that a key reaches in a period.
	Notify []int
	// Credits makes this a prepaid balance: Burst is what each key starts with, and a TopUp adds to it. It must
	// be a token bucket without a rate that is Direct and Durable, with UnreachableDeny.
	Credits bool
	// NotifyBelow is the balance below which a node with a webhook sends an event, or 0.
	NotifyBelow int64
}

// Attribute returns the configuration of the named attribute, with the default prefix lengths if it is an
// address by its name. p must belong to a Set.
func (p *Policy) Attribute(name string) Attribute {
	a := p.attrs[name]
	if p.foldOf(name) == foldAddress {
		a.IPv4, a.IPv6 = defaultAddress.IPv4, defaultAddress.IPv6
	}
	return a
}

// OnMissing selects what happens to a request that is missing an attribute of the policy's key.
type OnMissing uint8

const (
	// MissingRefuse rejects the request as invalid, so that the mistake is noticed. For a request
	// with SkipMissing it acts like MissingSkip.
	MissingRefuse OnMissing = iota
	// MissingDeny denies the request, so that clients cannot evade a limit by omitting their
	// identity. DecidedBy is MissingKey.
	MissingDeny
	// MissingSkip skips the policy.
	MissingSkip
)

var onMissings = []string{"refuse", "deny", "skip"}

// String returns the name used in YAML, or "unknown" for an invalid value.
func (m OnMissing) String() string {
	if int(m) < len(onMissings) {
		return onMissings[m]
	}
	return "unknown"
}
