package server

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/drossel-dev/drossel/bucket/policy"
	"github.com/drossel-dev/drossel/cmd/internal/jwtauth"
	"github.com/drossel-dev/drossel/node/overview"
)

// gaps reports the settings that have no effect on requests with JWTs. A site may intend each of them.
func (f *jwtFlags) gaps(policies *policy.Set) (gaps []overview.Gap) {
	if f.verifier == nil {
		return nil
	}
	if g, ok := f.customerGap(policies); ok {
		gaps = append(gaps, g)
	}
	for _, attribute := range f.verifier.NeverSupplied() {
		gaps = append(gaps, overview.Gap{
			Kind: "claim", Name: attribute, MayBeIntended: true,
			Fact:   fmt.Sprintf("No JWT has had a %s in the claim %q.", attribute, f.allClaims()[attribute]),
			Remedy: "If some users have one, compare --jwt-claim with the claims of their tokens.",
		})
	}
	return gaps
}

// customerGap reports whether customer records miss the users of JWTs, because nothing names their customer.
func (f *jwtFlags) customerGap(policies *policy.Set) (g overview.Gap, ok bool) {
	attribute := policies.CustomerAttribute()
	lacking := slices.IndexFunc(f.issuers, func(issuer jwtauth.Config) bool { return issuer.Claims[attribute] == "" })
	if (attribute != "user" && attribute != "tenant") || lacking < 0 {
		return g, false
	}
	tokens := "JWTs"
	if len(f.issuers) > 1 {
		tokens += " of " + f.issuers[lacking].Issuer
	}
	other := map[string]string{"user": "tenant", "tenant": "user"}[attribute]
	return overview.Gap{
		Kind: "claim", Name: attribute, MayBeIntended: true,
		Fact:   fmt.Sprintf("%s supply no %s, so they select no customer record, and no suspension.", tokens, attribute),
		Remedy: fmt.Sprintf("Add %s=CLAIM to --jwt-claim, or write customers: {attribute: %s}.", attribute, other),
	}, true
}

// describe returns the settings that decide whom a token names, or "" without JWTs.
func (f *jwtFlags) describe() string {
	var all []string
	for _, issuer := range f.issuers {
		var items []string
		for _, attribute := range slices.Sorted(maps.Keys(issuer.Claims)) {
			items = append(items, attribute+"="+issuer.Claims[attribute])
		}
		text := strings.Join(items, ",")
		if len(f.issuers) > 1 {
			text += " of " + issuer.Issuer
		}
		if issuer.Prefix != "" {
			text += " with the prefix " + issuer.Prefix
		}
		all = append(all, text)
	}
	slices.Sort(all)
	return strings.Join(all, " and ")
}

// suspensionGap returns why a suspension does not stop the users of JWTs, or "" if it does.
func (f *jwtFlags) suspensionGap(set *policy.Set) string {
	if g, hasGap := f.customerGap(set); hasGap {
		return g.Fact + " " + g.Remedy
	}
	return ""
}
