package model

import "fmt"

// Shorthands for writing sequences by hand.

var (
	reserveTen  = reserve{Label: 1, User: "ann", Tokens: 10, Begin: true}
	checkWithID = check{Label: 1, User: "ann", Tokens: 5, ID: "id"}
)

func on(t target, c Config, steps ...step) sequence {
	return sequence{Target: t, Config: c, Steps: steps}
}

func backToBackOn(t target, c Config, steps ...step) sequence {
	return sequence{Target: t, BackToBack: true, Config: c, Steps: steps}
}

// atEveryNode repeats steps at each node of the cluster, so that a sequence does not depend on which
// node owns a key.
func atEveryNode(steps func(via int) []step) (all []step) {
	for via := range 3 {
		all = append(all, steps(via)...)
	}
	return all
}

func tokenRate(name, rate string) Limit { return Limit{Name: name, Unit: Tokens, Rate: rate} }

func tokenQuota(name string, count int) Limit {
	return Limit{Name: name, Unit: Tokens, Quota: fmt.Sprint(count, "/month"), Starts: ByRequest}
}

func requestQuota(name string, count int) Limit {
	return Limit{Name: name, Quota: fmt.Sprint(count, "/month"), Starts: ByRequest}
}

func storeQuota(name string, count int) override {
	return override{User: "ann", Layer: Layer{Limits: []Limit{{Name: name, Quota: fmt.Sprint(count, "/month")}}}}
}

func userPolicy(limits ...Limit) Config {
	return Config{Policies: []Policy{{Name: "user", Key: "user", Limits: limits}}}
}

// with changes every policy of c.
func with(c Config, change func(*Policy)) Config {
	for i := range c.Policies {
		change(&c.Policies[i])
	}
	return c
}

func chargedAfter(p *Policy) { p.After = true }

// withProTier adds a tier that sets the quota of the limit "a".
func withProTier(c Config, quota string) Config {
	c.Policies[0].Tiers = map[string]Layer{"pro": {Limits: []Limit{{Name: "a", Quota: quota}}}}
	return c
}

func withOrg(c Config, limits ...Limit) Config {
	c.Policies[0].With = "org"
	c.Policies = append(c.Policies, Policy{Name: "org", Key: "org", Limits: limits})
	return c
}
