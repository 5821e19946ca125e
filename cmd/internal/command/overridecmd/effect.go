package overridecmd

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"maps"
	"net/http"
	"slices"
	"strings"

	"github.com/drossel-dev/drossel/bucket/policy"
	"github.com/drossel-dev/drossel/cmd/internal/command/output"
	"github.com/drossel-dev/drossel/cmd/internal/command/remote"
	"github.com/drossel-dev/drossel/transport/web"
)

// keyLimits are the enforced limits of one key. nil means that they are unknown.
type keyLimits []policy.ExplainedLimit

// limitsOfKey asks for the limits of a key, with its customer's tier and its override. args are the policy
// and the parts of the key. Errors are left to the request that changes the override.
func limitsOfKey(ctx context.Context, c remote.Client, args []string) keyLimits {
	in := web.Check{Policy: args[0], Parts: web.Parts(args[1:])}
	var x policy.Explained
	if c.Ask(ctx, http.MethodPost, "/v1/policies/explain", in, &x) != nil {
		return nil
	}
	for _, p := range x.Policies {
		if p.Policy == args[0] {
			return slices.DeleteFunc(append(keyLimits{}, p.Limits...), func(l policy.ExplainedLimit) bool { return l.Shadow })
		}
	}
	return nil
}

// limitsOfVariant returns the enforced limits of a policy or of one of its tiers.
func limitsOfVariant(v *policy.Policy) (all keyLimits) {
	for i, l := range v.Limits {
		if l.Shadow || l.Learned {
			continue
		}
		e := policy.ExplainedLimit{Name: l.Name, Limit: v.LimitText(i), Unit: cmp.Or(l.Unit, policy.Requests)}
		if len(l.When) > 0 {
			e.Why = "it has a condition"
		}
		all = append(all, e)
	}
	return all
}

// isConditional reports whether l may not apply to all requests of its key.
func isConditional(l policy.ExplainedLimit) bool { return l.Why != "" }

// namesOf returns the names of the limits of a kind, which is "rate" or "quota".
func (limits keyLimits) namesOf(kind string) (names []string) {
	for _, l := range limits {
		field, _, _ := strings.Cut(l.Limit, " ")
		if !slices.Contains([]string{"quota", "credits", "in_flight"}, field) {
			field = "rate"
		}
		if field == kind {
			names = append(names, l.Name)
		}
	}
	return names
}

// named returns the limit of a name, or the zero value.
func (limits keyLimits) named(name string) policy.ExplainedLimit {
	for _, l := range limits {
		if l.Name == name {
			return l
		}
	}
	return policy.ExplainedLimit{}
}

func (limits keyLimits) has(name string) bool { return limits.named(name).Name != "" }

func (limits keyLimits) String() string {
	if len(limits) == 0 {
		return "unlimited"
	}
	texts := make([]string, len(limits))
	for i, l := range limits {
		texts[i] = l.Name + ": " + l.Limit
	}
	return output.Printable(strings.Join(texts, "; "))
}

// printEffect prints what an override has changed. p is its policy, or nil if that is unknown.
func printEffect(out io.Writer, p *policy.Policy, before, after keyLimits) {
	if before != nil && after != nil {
		fmt.Fprintf(out, "before: %v\nafter:  %v\n", before, after)
	}
	if p == nil || len(after) == 0 {
		return
	}
	if !slices.ContainsFunc(after, func(l policy.ExplainedLimit) bool { return !isConditional(l) }) {
		fmt.Fprintln(out, "drossel: warning: each of these limits keeps its when, so the override applies only to "+
			"requests that match it: to limit all requests, edit that condition or override another policy")
	}
	for _, tier := range slices.Sorted(maps.Keys(p.Tiers)) {
		if p.Tiers[tier].Unlimited {
			fmt.Fprintf(out, "note: the override has no effect on requests with the unlimited tier %q\n", tier)
		}
	}
}
