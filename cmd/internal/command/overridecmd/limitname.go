package overridecmd

import (
	"cmp"
	"fmt"
	"io"
	"maps"
	"regexp"
	"slices"
	"sync"

	"github.com/spf13/cobra"

	"github.com/drossel-dev/drossel/bucket"
	"github.com/drossel-dev/drossel/bucket/policy"
	"github.com/drossel-dev/drossel/cmd/internal/command/remote"
)

// A limitNamer chooses the limit that a rate or quota without a name refers to.
type limitNamer struct {
	policies func() (*policy.Set, error) // fetches them once
	stderr   io.Writer
	warned   map[string]bool
}

func newLimitNamer(cmd *cobra.Command, c remote.Client) *limitNamer {
	load := sync.OnceValues(func() (*policy.Set, error) { return c.Policies(cmd.Context()) })
	return &limitNamer{load, cmd.ErrOrStderr(), map[string]bool{}}
}

// policy returns the named policy, or nil if it is unknown, which the node then reports.
func (n *limitNamer) policy(name string) (*policy.Policy, error) {
	set, err := n.policies()
	p, _ := set.Policy(name)
	return p, err
}

func (n *limitNamer) warnf(format string, args ...any) {
	if text := fmt.Sprintf(format, args...); !n.warned[text] {
		n.warned[text] = true
		fmt.Fprintln(n.stderr, "drossel: warning:", text)
	}
}

// choose returns the key's only limit of a kind, if amount fits it. Failing that, it returns the limit that
// the API would change, with a warning, or "" if there is none.
func (n *limitNamer) choose(p *policy.Policy, limits keyLimits, kind, amount string) string {
	own := limitsOfVariant(p)
	if len(limits.namesOf(kind)) == 0 && !slices.ContainsFunc(own.namesOf(kind), limits.has) {
		limits = own // the key's limits are unknown, or an override has removed that one
	}
	names := limits.namesOf(kind)
	usual := defaultLimit(p, own)
	if len(names) != 1 {
		n.warnOfDefault(usual, kind, fmt.Sprintf("the key has %d limits with a %s", len(names), kind))
		return usual.Name
	}
	only := limits.named(names[0])
	if isConditional(only) && usual.Name != "" && !isConditional(usual) { // or 0/s would block only some requests
		n.warnOfDefault(usual, kind, fmt.Sprintf("the key's only %s, %q, has a condition", kind, only.Name))
		return usual.Name
	}
	// An amount states no unit. Only its period shows that it is meant for a limit of another one.
	usualUnit := cmp.Or(limits.named(usual.Name).Unit, usual.Unit, policy.Requests)
	if only.Unit != usualUnit && periodOf(kind, amount) != periodOf(kind, only.Limit) {
		n.warnOfDefault(usual, kind,
			fmt.Sprintf("the key's only %s, %q, counts %s over another period", kind, only.Name, only.Unit))
		return usual.Name
	}
	n.checkTiers(p, only.Name, kind)
	n.checkUnit(limits, only, kind)
	return only.Name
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

func (n *limitNamer) warnOfDefault(l policy.ExplainedLimit, kind, reason string) {
	if l.Name != "" {
		n.warnf("%s, so this %s replaces the limit %q (%s in the policy): "+
			"name the limit that you mean, after adding it to the policy if necessary", reason, kind, l.Name, l.Limit)
	}
}

// checkUnit warns if an amount that may have been meant as requests goes to a limit of money or tokens.
func (n *limitNamer) checkUnit(limits keyLimits, chosen policy.ExplainedLimit, kind string) {
	hasOtherUnit := slices.ContainsFunc(limits, func(l policy.ExplainedLimit) bool { return l.Unit != chosen.Unit })
	if chosen.Unit != policy.Requests && hasOtherUnit {
		n.warnf("this %s sets the limit %q, whose unit is %s: if you mean another unit, undo it and name that limit",
			kind, chosen.Name, chosen.Unit)
	}
}

// checkTiers warns if a name means another limit in some tier. The key's requests may bring that tier.
func (n *limitNamer) checkTiers(p *policy.Policy, name, kind string) {
	for _, tier := range slices.Sorted(maps.Keys(p.Tiers)) {
		limits := limitsOfVariant(p.Select("", tier))
		names := limits.namesOf(kind)
		if !slices.Contains(names, name) && (len(names) > 0 || limits.has(name)) {
			n.warnf("this sets the limit %q, which is no %s of tier %q (%v): "+
				"if the key's requests have that tier, name the limit that you mean", name, kind, tier, limits)
		}
	}
}

// isPatch reports whether k changes the amount of a limit and keeps its other fields, such as the
// algorithm, time zone and overage. A rate with a burst is a complete token bucket.
func (k overrideSpec) isPatch() bool {
	return k.keepOthers && k.burst == "" && (k.rate != "") != (k.quota != "")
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
	case p == nil && k.isPatch(): // the node accepts a patch only with a name
		return k, err
	case p == nil:
	case k.quota != "":
		k.name = namer.choose(p, limits, "quota", k.quota)
	default:
		k.name = namer.choose(p, limits, "rate", k.rate)
	}
	if p != nil && !k.isPatch() && k.name == p.Name { // a list implies that name
		k.name = ""
	}
	return k, nil
}
