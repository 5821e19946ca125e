package model

import (
	"fmt"
	"slices"
	"strings"
)

// config generates the first revision: a policy for users, and possibly one for organizations.
func (g *generator) config() Config {
	c := Config{Policies: []Policy{g.policy("user")}}
	if g.on[severalKeys] {
		c.Policies = append(c.Policies, g.policy("org"))
		c.Policies[0].With = "org"
	}
	p := &c.Policies[0]
	if g.on[apiKeys] {
		c.APIKeys, c.InvalidKeys = map[string]Identity{}, g.invalidKeyLimit()
		for _, user := range users {
			c.APIKeys[apiKeyOf(user)] = Identity{user, g.tier()}
		}
		if !g.on[fileOverrides] && g.chance(70) { // a file cannot have overrides for secrets
			p.Key = "api_key"
		}
		if g.on[severalKeys] && g.chance(30) {
			c.Policies[1].Key = "api_key"
		}
	}
	if g.on[tiers] {
		p.Tiers = map[string]Layer{
			"pro":  g.layer(pick(g, p.Limits...), g.on[tierWindows]),
			"free": g.layer(pick(g, p.Limits...), false),
		}
	}
	if g.on[tierLists] {
		p.Tiers["free"] = Layer{Replace: true, Limits: []Limit{g.resized(p.Limits[0])}}
	}
	if g.on[fileOverrides] {
		p.Overrides = map[string]Layer{"ann": g.layer(pick(g, p.Limits...), false)}
	}
	if g.on[billing] {
		c.Prices = map[string]int64{"small": 250, "large": 3000}
	}
	return c
}

func (g *generator) policy(key string) Policy {
	p := Policy{Name: key, Key: key, Billed: g.on[billing], After: g.on[chargeAfter], BlockFor: g.blockFor()}
	unit := Tokens
	if g.on[noTokenLimit] {
		unit = ""
	}
	p.Limits = []Limit{g.limit("a", unit)}
	if g.on[severalLimits] {
		p.Limits = append(p.Limits, g.limit("b", pick(g, "", "", unit)))
	}
	if g.on[slots] && (key == "user" || g.chance(50)) {
		p.Limits = append(p.Limits, g.resized(Limit{Name: "slots", InFlight: 1}))
	}
	if g.on[weights] && unit == Tokens {
		p.Weights = map[string]int64{"large": 3}
	}
	return p
}

func (g *generator) limit(name, unit string) Limit {
	l := Limit{Name: name, Unit: unit}
	switch {
	case g.wantsStanding(), g.sometimes(buckets, 65):
		l.Rate = "1/s"
	case g.sometimes(slidingWindows, 65):
		l.Rate, l.Sliding = pick(g, "1/s", "1/min", "1/h"), true
	default:
		l.Quota = pick(g, "1/day", "1/month", "1/month")
	}
	if l.kind() == "month" && g.sometimes(billingDays, 90) {
		l.Starts = ByRequest
	}
	return g.resized(l)
}

// wantsStanding reports whether a limit must suit standing allowances. Only edits bring others.
func (g *generator) wantsStanding() bool {
	return g.on[standing] && (g.history.current.Policies == nil || g.chance(70))
}

// resized returns a limit of the same algorithm and window, with a new size. Sliding windows stay
// small enough to be exact in the product.
func (g *generator) resized(l Limit) Limit {
	count := pick(g, 7, 20, 50, 100, 300)
	if g.hasLeases() {
		count = pick(g, 50, 100, 300)
	}
	if g.on[largeLimits] && !l.Sliding {
		count *= 100
	}
	count += map[string]int{"a": 1, "b": 2}[l.Name] // a policy must not have two equal limits
	_, period := l.parse()
	switch {
	case l.InFlight > 0:
		l.InFlight = pick[int64](g, 1, 2, 3)
	case l.isBucket() && g.wantsStanding():
		l.Rate, l.Burst = fmt.Sprint(count+50, "/min"), pick[int64](g, 0, 48)
	case l.isBucket():
		l.Rate, l.Burst = fmt.Sprint(count, "/", pick(g, "s", "min", "h", "d")), pick[int64](g, 0, 0, 60)
	case l.Sliding:
		l.Rate = fmt.Sprint(count, "/", period)
	default:
		l.Quota = fmt.Sprint(count, "/", period)
	}
	return l
}

// layer generates a layer that changes one limit.
func (g *generator) layer(l Limit, otherWindow bool) Layer {
	l = g.resized(l)
	if otherWindow && l.InFlight == 0 {
		l = Limit{Name: l.Name, Quota: pick(g, "1/day", "1/month")}
		l = g.resized(l)
	}
	l.Unit, l.Sliding, l.Starts = "", false, 0 // inherited
	if l.kind() == "month" && g.sometimes(billingDays, 40) {
		l.Starts = ByRequest
	}
	return Layer{Limits: []Limit{l}}
}

func (g *generator) override() step {
	p := &g.history.current.Policies[0]
	s := override{Via: g.via(), User: g.user()}
	switch l := pick(g, p.Limits...); {
	case strings.HasPrefix(l.Name, "l"): // a later limit, whose override might equal another limit
		return nil
	case g.chance(15): // removes the override
	case len(p.Tiers) > 0 && g.sometimes(storedTiers, 40):
		s.Layer.Tier = pick(g, sortedKeys(p.Tiers)...)
	case l.kind() == "month" && g.sometimes(storedFields, 60):
		s.Layer.Limits = []Limit{{Name: l.Name, Starts: 17}}
	case l.isBucket() && g.sometimes(storedFields, 60):
		s.Layer.Limits = []Limit{{Name: l.Name, Burst: 30}}
	case l.isBucket() && g.on[largeLimits] && g.on[reshape] && g.on[slidingWindows]:
		return nil // the rate might become that of a sliding window, which is approximate above 1,000
	default:
		s.Layer = g.layer(l, false)
	}
	return s
}

// edit generates the change of the policy file that a feature stands for.
func (g *generator) edit(f feature) step {
	i := 0
	if g.sometimes(severalKeys, 30) {
		i = 1
	}
	limits := g.history.current.Policies[i].Limits
	l := pick(g, limits...)
	othersCountTokens := slices.ContainsFunc(limits, func(o Limit) bool { return o.Name != l.Name && o.Unit == Tokens })
	switch {
	case f == resize:
		return setLimit{i, g.resized(l)}
	case f == reshape && l.InFlight == 0:
		return setLimit{i, g.limit(l.Name, l.Unit)}
	case f == addLimits && len(limits) < 5:
		return addLimit{i, g.limit(fmt.Sprint("l", g.label()), pick(g, "", l.Unit))}
	case f == removeLimits && (l.Unit != Tokens || othersCountTokens) && (l.InFlight > 0 || l.Name != "a"):
		return removeLimit{i, l.Name}
	case f == reorderLimits:
		return reverseLimits{i}
	case f == renameLimits:
		return renameLimit{i, l.Name, fmt.Sprint("l", g.label())}
	case f == renamePolicies:
		return renamePolicy{i, fmt.Sprint("p", g.label())}
	}
	return nil
}
