package policy

import (
	"errors"
	"time"

	"github.com/drossel-dev/drossel/bucket"
)

const (
	// MaxLimits bounds the limits of one policy.
	MaxLimits = 16
	// MaxWith bounds the policies that one is decided with.
	MaxWith = 8
	// MaxReplaces bounds the policies that one replaces.
	MaxReplaces = 64
	// MaxKeyParts bounds the attributes that form a key, and the parts of a key given outright.
	MaxKeyParts = 16
	// MaxNameBytes bounds the names of policies, limits and attributes.
	MaxNameBytes = 128
)

// ErrInvalidPolicy is wrapped by every error about a policy, in Go or in a file. The text names the policy and field.
var ErrInvalidPolicy = errors.New("invalid policy")

// Policy is a named list of limits that apply together to one key. The zero Policy is not valid.
//
// A Policy that came from a Set is shared and must not be changed.
type Policy struct {
	// Name names the policy: 1 to MaxNameBytes of printable ASCII without spaces, quotes and backslashes. It is part of
	// the identity of every bucket of the policy.
	Name string
	// When says which requests the policy is for, those that name no policy, and Not which of them it is not for.
	When Condition
	Not  Any
	// Key names the attributes whose values form the key, in their order, at most MaxKeyParts; each is a name as above, or
	// several with "|" between them, of which the first counts that the request has: "user|ip". Empty means that there is no key:
	// one bucket for all.
	Key []string
	// OnMissing says what becomes of a request that lacks a part of the key.
	OnMissing OnMissing
	// Limits must all admit, and none is charged if one denies: 1 to MaxLimits, no two of the same name, or the same in all
	// but that. A policy with Protect needs none.
	Limits []Limit
	// Unlimited admits everything, in place of Limits.
	Unlimited bool
	// Tiers are other limits for requests whose attribute TierAttribute has that value, and Overrides for those of that key, as
	// KeyText shows it. An override goes before a tier. Each replaces the whole list of limits, or changes some of them: see Plan.
	Tiers, Overrides map[string]Plan
	// With names other policies of the set that a request is decided by as well, each on its own key: all must admit, with those that
	// they are decided with in turn, and none is charged if one denies. They are MaxWith in all at the most. Their keys are read from
	// the request's attributes, or from its key where this policy has the attribute.
	With []string
	// Replaces names other policies of the set whose place this one takes, MaxReplaces at the most: of requests that name no policy and that
	// it is for, alone or decided together with others, those neither count nor deny. One that is itself replaced replaces others all the
	// same. What is named by a request, or decided with such a policy, stays.
	Replaces []string
	// Weights multiply what a request costs by the value of an attribute.
	Weights Weights
	// Estimate is how much a reservation holds of each unit while nothing is known of what such requests cost; 0 is the default, 1,000 or a twentieth of
	// the limit if that is less. Estimates say it of single units. See EstimateOf.
	Estimate  int64
	Estimates map[string]int64
	// CostAfter says that it is known what a request costs when it has ended. Then all of it is charged, whether it fits or not: into debt if need be, so
	// that the next requests are denied until that is paid for.
	CostAfter bool
	// Sample is how many checks of one key at one node share one decision, 2 to MaxSample, or 0 or 1 if each has its
	// own. One check in so many is decided, and charged for those that followed the one before it; the others follow
	// the last verdict, which is at most 100 ms old, and their decisions say so (DecidedBy Sample). What they admit is
	// outside the promise: a busy key costs less, and its limits hold on average only. It must be no more than the
	// smallest burst, or what a decided check takes would never fit, and all limits must be Leased.
	Sample int

	// Strict says how Redis decides, if the limits are Strict.
	Strict Strictness
	// Usage says how admitted requests are metered. If it is nil they are not.
	Usage *Usage

	// MaxWait is how long a request may wait for its turn, at most AnyWait. With 0 it is denied at once, unless the policy has Protect. A pacer without a
	// MaxWait of its own takes this one. The policy can't be Strict, sampled or CostAfter then.
	MaxWait time.Duration
	// FairBy names the attributes by whose values waiting requests take turns within a tier, written as in Key. Default: the first of tenant, caller, user
	// and ip that the request has and that is not in Key.
	FairBy []string
	// Protect has the policy learn how many requests its backend takes at once. It has no other limit in flight then. Default (nil): nothing is learned.
	Protect *Protection

	// RedisKeys are patterns of the keys at the Redis door that the policy is for, at most 16. In a pattern * stands for any text, and <user> for
	// text that is the value of the attribute user. Each has all attributes of Key. Of several that match a key, the one with the most text counts.
	// Such a policy is for requests that name no policy only if it has a When.
	RedisKeys []string

	// What follows is made by a Set.
	when         condition
	not          []condition
	parts        []part // of the key
	kinds        map[string]Attribute
	index        int                // among the policies of the set, by name
	variant      int                // among the policy's variants: 0 is its own limits
	label        string             // of the variant, for people
	tiers        map[string]*Policy // variants
	keyed        map[string]*Policy // variants, by key
	fileOverride *Policy            // the variant of the override that this one includes, without any tier; or nil
	all          []*Policy          // variants, by number
	applies      []condition        // of each limit, if any has one
	lacks        []bool             // of each limit, if it is there for other variants only; nil if none is
	// The parts of the variant; nil if there are no such limits: those that are enforced and those in shadow mode, each of these without those in
	// flight, and only with them.
	reals, shadows, slots, shadowSlots *Policy
	shadow, inFlight                   bool    // which of these parts it is
	noSlots                            *Policy // see LackedInFlight

	queue    *queueing
	hasQueue bool

	metered  []string // the units of Usage
	billsKey bool     // see BillsKey
	startsBy string   // of the limits that have one

	priced bool    // the unit Price is money
	pricer *pricer // nil if it is not

	plain   bool     // all limits count requests, and none is weighed or has a condition
	units   []string // that the limits count, each once
	known   []string // that limits of any policy count, or that may be counted, but for Requests
	weigher *weigher // nil if nothing is weighed
	with    []string // all policies that it is decided with

	// whenReplaces is when, for the routes as they are written alone. Only a policy that replaces others has it.
	whenReplaces condition
	// counted are the units that limits count: of each policy and those that it is decided with, and of all policies at "".
	counted map[string][]string
}

// Limit is one limit of a policy.
type Limit struct {
	// Name names the limit within its policy: a name as a policy has. If empty, NewSet gives one: the policy's name to
	// the first unnamed limit, and that name with "-2", "-3" and so on to those after it.
	Name string
	bucket.Limit
	// Unit is what the limit counts: a name as a policy has, or "" for Requests. A request says how many there are of it, and else it
	// costs none. Of Price it follows from the Prices of the set, and the limit counts billionths of the currency.
	Unit string
	// When says of which requests of the policy the limit takes anything.
	When Condition
	// Shadow has the limit count and never deny: a decision says that it would have. Its buckets are apart from those of the limits
	// that are enforced, which see nothing of it, and it takes nothing of what these deny.
	Shadow bool
	// Consistency says who may decide the checks of this limit. The zero value is Leased. One that is Direct makes the
	// whole policy so, for the limits of a policy are decided together; and either all of them are Strict, those of tiers and overrides as
	// well, or none is.
	Consistency Consistency
	// OnUnreachable says what becomes of a check that nobody can decide in time. The zero value is UnreachableLocal.
	OnUnreachable Unreachable
	// InFlight says that the limit is how many requests may be under way at once, which is its Burst. All other numbers are 0, and so is the Unit. It
	// counts reservations until they end, each as one. The owner of a key always decides, and the limit can't be Strict.
	InFlight bool
	// Learned marks the limit in flight that a Set makes of Policy.Protect. Its Burst bounds what is learned. A new Set drops such a limit, and makes its own.
	Learned bool
	// StartsBy names the attribute that says on which day the months of a quota begin, in place of Starts. It is the same for all limits that have one.
	StartsBy string
}

// Attribute says how the values of an attribute become parts of keys. The policy is one of a Set.
func (p *Policy) Attribute(name string) Attribute { return p.kinds[name] }
