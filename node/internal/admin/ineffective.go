package admin

import (
	"context"
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"github.com/drossel-dev/drossel/bucket"
	"github.com/drossel-dev/drossel/bucket/policy"
	"github.com/drossel-dev/drossel/node/internal/cluster"
	"github.com/drossel-dev/drossel/node/internal/engine/rules"
	"github.com/drossel-dev/drossel/node/internal/settings/apikeys"
	"github.com/drossel-dev/drossel/node/internal/settings/keystore"
)

// The functions in this file say why the policies would keep a stored setting from applying, or return "".
// Those that search the cluster are too slow for imports, and serve only single changes.

type forceKey struct{}

// WithForce implements node.WithForce.
func WithForce(ctx context.Context) context.Context { return context.WithValue(ctx, forceKey{}, true) }

func isForced(ctx context.Context) bool { return ctx.Value(forceKey{}) != nil }

const patternAdvice = `to limit many keys, add a policy with "when"; to free them, use "exempt"; ` +
	"to deny a network, run drossel block add"

// unreachableKey refuses an override that requests never look up.
func unreachableKey(set *policy.Set, p *policy.Policy, key *policy.ListedKey, req *policy.Request) string {
	isAddress := func(name string) bool {
		return p.Attribute(name).IPv4+p.Attribute(name).IPv6 > 0 || policy.IsAddressName(name)
	}
	for i, part := range p.Key {
		first, others, hasOthers := strings.Cut(part, "|")
		if network, err := netip.ParsePrefix(key.Parts[i]); err == nil && isAddress(first) {
			// An address in the network has that key only if the network is the key's own mask.
			inside := slices.Clone(key.Parts)
			inside[i] = network.Addr().String()
			if own := p.KeyText(&policy.Request{Parts: inside}); own != p.KeyText(&policy.Request{Parts: key.Parts}) {
				return fmt.Sprintf("an override applies to one key, such as %s, and not to the network %s: %s",
					own, network, patternAdvice)
			}
		}
		if !hasOthers || isAddress(first) || !slices.ContainsFunc(strings.Split(others, "|"), isAddress) {
			continue
		}
		host, _, _ := strings.Cut(key.Parts[i], "/")
		if _, err := netip.ParseAddr(host); err == nil {
			return fmt.Sprintf("under the key %q, an override applies only to a %s of that name, and not to the address: "+
				"to limit an address, add a policy that is keyed by it", part, first)
		}
	}
	if set.Exempts() && set.Exempt(new(p.Besides(req))) && !set.Exempt(new(policy.Request)) {
		return `the key is exempt, so the override has no effect: remove it from "exempt" in the policies`
	}
	return ""
}

// unusedPattern refuses an override for a key with a "*" and without usage, which is probably meant as a pattern.
func unusedPattern(
	ctx context.Context, cl *cluster.Cluster, readUsage func(context.Context, rules.Key) ([]bucket.Reading, error),
	set *rules.Set, req *policy.Request,
) string {
	rule, err := set.Rule(req.Policy)
	if err != nil {
		return ""
	}
	id, err := apikeys.BucketID(cl, rule.Policy, req)
	if err != nil || !strings.Contains(strings.Join(rule.Policy.Listed(req).Parts, ""), "*") {
		return ""
	}
	if plan := rule.Own(); plan != nil {
		usage, err := readUsage(ctx, rules.Key{Plan: plan, ID: id, Partition: cl.PartitionOf(id)})
		if err != nil || slices.ContainsFunc(usage, func(r bucket.Reading) bool { return r.Used != 0 }) {
			return ""
		}
	}
	return `an override applies to one key, in which "*" is no pattern, and this key has no usage: ` + patternAdvice
}

// unlimitedTier refuses an override for a key whose customer record or API key selects an unlimited tier.
func unlimitedTier(
	ctx context.Context, cl *cluster.Cluster, store *keystore.Settings, set *policy.Set, req *policy.Request,
) string {
	p, err := set.Policy(req.Policy)
	if err != nil || !slices.ContainsFunc(p.Variants(), isUnenforced) {
		return ""
	}
	ctx, cancel := store.WithTimeout(ctx, previousTimeout)
	defer cancel()
	var tiers []string
	if id := set.CustomerOf(req); id != "" {
		entry, _, _ := store.Find(ctx, keystore.CustomerID(cl, id))
		if c, _ := keystore.ReadCustomer(entry.Text); c != nil && c.Tier != "" {
			tiers = append(tiers, c.Tier)
		}
	}
	if tiers == nil {
		p.EachPart(req, func(attribute, value string) {
			for _, k := range apiKeysOf(ctx, store, set, attribute, value) {
				tiers = append(tiers, k.Tier)
			}
		})
	}
	key, _ := p.Selectors(req)
	for _, tier := range tiers {
		if isUnenforced(p.Select(key, set.Tier(tier))) {
			return fmt.Sprintf("the key's tier %q has no enforced limit, so the override has no effect: "+
				"give the customer or their API keys another tier, or suspend them", tier)
		}
	}
	return ""
}

func isUnenforced(v *policy.Policy) bool { return v.Enforced() == nil && v.InFlight() == nil }

// wrongCustomer refuses a record for a user where records belong to tenants, or the reverse.
func wrongCustomer(ctx context.Context, store *keystore.Settings, set *policy.Set, id string) string {
	attribute := set.CustomerAttribute()
	other := map[string]string{"tenant": "user", "user": "tenant"}[attribute]
	ctx, cancel := store.WithTimeout(ctx, previousTimeout)
	defer cancel()
	if other == "" || len(apiKeysOf(ctx, store, set, other, id)) == 0 || len(apiKeysOf(ctx, store, set, attribute, id)) > 0 {
		return ""
	}
	return fmt.Sprintf("%q is the %s of API keys, but records apply by %s, so this would have no effect: "+
		"write customers: {attribute: %[2]s} in the policies, or give those keys this %[3]s with drossel api-key update",
		id, other, attribute)
}

// lacksOwner describes an API key without the attribute that identifies customers, or that every policy needs.
func lacksOwner(set *policy.Set, k *policy.APIKey) string {
	for _, attribute := range []string{"tenant", "user"} {
		worksWithout := func(name string) bool {
			p, _ := set.Policy(name)
			test, isTested := p.When[attribute]
			return !slices.Contains(p.Key, attribute) && (!isTested || test.Absent)
		}
		isNeeded := set.CustomerAttribute() == attribute || set.Len() > 0 && !slices.ContainsFunc(set.Names(), worksWithout)
		if isNeeded && ownerOf(k, attribute) == "" {
			return fmt.Sprintf("the API key has no %s, without which the policies neither limit nor bill it as a customer: "+
				"give it one", attribute)
		}
	}
	return ""
}

// countsByKey returns the name of a policy that counts a quota or credits by k itself, or "".
func countsByKey(set *policy.Set, k *policy.APIKey) string {
	isKey := func(part string) bool {
		for name := range strings.SplitSeq(part, "|") {
			if ownerOf(k, name) != "" { // it comes before the API key
				return false
			} else if name == set.APIKeys().Attribute {
				return true
			}
		}
		return false
	}
	isQuota := func(l policy.Limit) bool {
		return !l.Shadow && !l.InFlight && (l.Algorithm == bucket.CalendarWindow || l.Credits || l.NeverRefills())
	}
	hasQuota := func(v *policy.Policy) bool { return slices.ContainsFunc(v.Limits, isQuota) }
	for _, name := range set.Names() {
		p, _ := set.Policy(name)
		if p.HasAPIKey() && slices.ContainsFunc(p.Key, isKey) && slices.ContainsFunc(p.Variants(), hasQuota) {
			return name
		}
	}
	return ""
}

// apiKeysOf returns the keys of a user or a tenant, in the file and in the store, if keys are verified.
func apiKeysOf(ctx context.Context, store *keystore.Settings, set *policy.Set, attribute, name string) []policy.APIKey {
	section := set.APIKeys()
	if section == nil || section.Shadow {
		return nil
	}
	keys, _ := store.APIKeysOf(ctx, attribute, name) // after a failure, the change is accepted
	for _, k := range section.Keys {
		if ownerOf(&k, attribute) == name {
			keys = append(keys, k)
		}
	}
	return keys
}

func ownerOf(k *policy.APIKey, attribute string) string {
	return (&policy.Request{User: k}).Attribute(attribute)
}
