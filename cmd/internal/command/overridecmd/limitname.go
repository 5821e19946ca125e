package overridecmd

import (
	"errors"
	"fmt"
	"maps"
	"net/http"
	"regexp"
	"slices"
	"sync"

	"github.com/spf13/cobra"

	"github.com/drossel-dev/drossel/bucket"
	"github.com/drossel-dev/drossel/bucket/policy"
	"github.com/drossel-dev/drossel/cmd/internal/command/remote"
	"github.com/drossel-dev/drossel/transport/web"
)

// A limitNamer has the policies that tell which limit a rate or quota without a name refers to.
type limitNamer struct {
	policies func() (*policy.Set, error) // fetches them once
	// replacesCode reports whether a policy replaces a limit in code.
	replacesCode func(name string) bool
}

func newLimitNamer(cmd *cobra.Command, c remote.Client) *limitNamer {
	load := sync.OnceValues(func() (*policy.Set, error) { return c.Policies(cmd.Context()) })
	var known sync.Map
	replacesCode := func(name string) bool {
		if replaces, ok := known.Load(name); ok {
			return replaces.(bool)
		}
		var x policy.Explained
		err := c.Ask(cmd.Context(), http.MethodPost, "/v1/policies/explain", web.Check{Policy: name}, &x)
		replaces := err == nil && len(x.Policies) > 0 && x.Policies[0].ReplacesCode
		known.Store(name, replaces)
		return replaces
	}
	return &limitNamer{load, replacesCode}
}

// policy returns the named policy, or nil if it is unknown, which the node then reports.
func (n *limitNamer) policy(name string) (*policy.Policy, error) {
	set, err := n.policies()
	p, _ := set.Policy(name)
	return p, err
}

// errAmbiguousLimit is wrapped by the errors of chooseLimit.
var errAmbiguousLimit = errors.New("name the limit that you mean (--name), after adding it to the policy if necessary")

// chooseLimit returns the key's only limit of a kind, if amount can be meant for no other.
func chooseLimit(p *policy.Policy, limits keyLimits, kind, amount string) (string, error) {
	own := limitsOfVariant(p)
	if len(limits.namesOf(kind)) == 0 && !slices.ContainsFunc(own.namesOf(kind), limits.has) {
		limits = own // the key's limits are unknown, or an override has removed that one
	}
	refuse := func(format string, args ...any) (string, error) {
		return "", fmt.Errorf("%s: %w. The key has: %v", fmt.Sprintf(format, args...), errAmbiguousLimit, limits)
	}
	names := limits.namesOf(kind)
	switch {
	case len(limits) == 0: // the node knows the limits of tiers
		return "", nil
	case len(names) != 1:
		return refuse("the key has %d limits with a %s", len(names), kind)
	}
	only, usual := limits.named(names[0]), defaultLimit(p, own)
	hasOtherUnit := slices.ContainsFunc(limits, func(l policy.ExplainedLimit) bool { return l.Unit != only.Unit })
	switch {
	case isConditional(only) && usual.Name != "" && !isConditional(usual): // or 0/s would block only some requests
		return refuse("the key's only %s, %q, has a condition", kind, only.Name)
	// An amount states no unit. Only its period shows that it is meant for a limit of money or tokens.
	case only.Unit != policy.Requests && (hasOtherUnit || only.Unit == policy.Price) &&
		periodOf(kind, amount) != periodOf(kind, only.Limit):
		return refuse("the key's only %s, %q, counts %s over another period", kind, only.Name, only.Unit)
	}
	for _, tier := range slices.Sorted(maps.Keys(p.Tiers)) { // the key's requests may bring any tier
		ofTier := limitsOfVariant(p.Select("", tier))
		if names := ofTier.namesOf(kind); !slices.Contains(names, only.Name) && ofTier.has(only.Name) {
			return refuse("the limit %q is no %s in tier %q", only.Name, kind, tier)
		}
	}
	return only.Name, nil
}

// quotaMeantBy returns the name of the quota that a rate is meant for, or "". In a map of limits, 100/day is a
// quota although it reads like a rate. So where there is no rate, one of the same period stands for the quota,
// and 0/s for any that applies to all requests. limits are those of the key.
func quotaMeantBy(rate string, p *policy.Policy, limits keyLimits) string {
	own := limitsOfVariant(p)
	if len(own.namesOf("rate")) > 0 {
		return ""
	}
	parsed, err := policy.ParseRate(rate)
	blocks := err == nil && parsed.Count == 0
	period := periodOf("rate", rate)
	names := slices.DeleteFunc(own.namesOf("quota"), func(name string) bool {
		quota := own.named(name)
		hasPeriod := period != bucket.Limit{} && period == periodOf("rate", quota.Limit)
		return isConditional(quota) || !blocks && !hasPeriod
	})
	if len(names) == 0 || len(names) > 1 && !blocks {
		return ""
	}
	// The key's tier or override may have other limits than the policy.
	hasOtherRate := slices.ContainsFunc(limits.namesOf("rate"), func(name string) bool { return name != names[0] })
	if hasOtherRate || len(limits) > 0 && !limits.has(names[0]) {
		return ""
	}
	return names[0]
}

var periodPattern = regexp.MustCompile(`(?i)(?:/|\bper\b)([^,]*)`)

// periodOf returns a rate or quota of 1 with the period of text, or the zero value if that is invalid. text
// is an amount, or the description of a limit.
func periodOf(kind, text string) (unit bucket.Limit) {
	parse := policy.ParseRate
	if kind == "quota" {
		parse = policy.ParseQuota
	}
	if m := periodPattern.FindStringSubmatch(text); m != nil {
		unit, _ = parse("1/" + m[1]) // the count may be a price, which these reject
	}
	return unit
}

// defaultLimit returns the limit that the API changes if none is named, or the zero value.
func defaultLimit(p *policy.Policy, own keyLimits) policy.ExplainedLimit {
	if len(own) == 1 {
		return own[0]
	}
	return own.named(p.Name) // the default name of a policy's first limit
}

// isPatch reports whether k changes the amount of a limit and keeps its other fields, such as the
// algorithm, time zone and overage. A rate with a burst is a complete token bucket.
func (k overrideSpec) isPatch() bool {
	return k.keepOthers && k.burst == "" && (k.rate != "") != (k.quota != "")
}

// takesAmount reports whether the rate or quota of k tells by itself which limit of p it changes.
func takesAmount(p *policy.Policy, k overrideSpec) bool {
	text, err := overrideSpec{rate: k.rate, quota: k.quota, isInCode: true}.encode()
	return err == nil && p.TakesAmounts(string(text)) == nil
}

// withName fills in the name of the limit that a rate or quota changes. limits are those of the key.
func (k overrideSpec) withName(policyName string, limits keyLimits, namer *limitNamer) (overrideSpec, error) {
	if k.name != "" || (k.rate == "" && k.quota == "") {
		return k, nil
	}
	if _, invalid := k.encode(); invalid != nil {
		return k, nil // the caller reports that without contacting a node
	}
	p, err := namer.policy(policyName)
	switch {
	case p == nil && k.isPatch():
		k.isInCode = true
		return k, err
	case k.isPatch() && takesAmount(p, k) && namer.replacesCode(policyName): // without a name, it outlasts the policy
		k.isInCode = true
		return k, nil
	case p == nil:
	case k.quota != "":
		k.name, err = chooseLimit(p, limits, "quota", k.quota)
	default:
		k.name = quotaMeantBy(k.rate, p, limits)
		if k.keepsKind = k.name != ""; !k.keepsKind {
			k.name, err = chooseLimit(p, limits, "rate", k.rate)
		}
	}
	if errors.Is(err, errAmbiguousLimit) {
		return k, err
	}
	if p != nil && !k.isPatch() && k.name == p.Name { // a list implies that name
		k.name = ""
	}
	return k, nil
}
