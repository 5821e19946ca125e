package policy

import (
	"fmt"
	"maps"
	"slices"

	"go.yaml.in/yaml/v3"

	"github.com/drossel-dev/drossel/bucket"
)

const (
	creditsField     = "credits"
	notifyBelowField = "notify_below"

	creditsAreFixed = "a tier or an override cannot set or change credits: use drossel credit add, or make it unlimited"
)

// notWithCredits lists the fields of a limit that a credit limit cannot have.
var notWithCredits = []string{
	"rate", "burst", "quota", "zone", "starts", "overage", notifyField, inFlightField, "algorithm", "max_wait", "max_queue",
}

// credits reads a credit limit, and gives b the settings that it implies, unless the file has set others.
func (r *reader) credits(m *mapping, where string, l *Limit, b *behaviour) {
	if m.values[creditsField] == nil {
		r.errorf(m.values[notifyBelowField], "%snotify_below applies only to credits: for a quota, write notify", where)
		return
	}
	for _, name := range notWithCredits {
		if v := m.values[name]; v != nil {
			r.errorf(v, "%s%s does not apply to credits, which only top-ups raise: remove it", where, name)
		}
	}
	amount := func(name string) int64 {
		v := m.values[name]
		if v == nil || !r.expect(v, yaml.ScalarNode, where+name+": ", "an amount, such as 5") {
			return 0
		}
		n, err := r.parserFor(l.Unit).parse(v.Value)
		if err != nil {
			r.reportNumber(v, where+name+": ", err)
		} else if n == 0 && name == notifyBelowField {
			r.errorf(v, "%snotify_below: want an amount above 0, or remove the field", where)
		}
		return n
	}
	l.Credits = true
	l.Burst = amount(creditsField)
	l.NotifyBelow = amount(notifyBelowField)
	if !b.hasConsistency {
		b.consistency = Direct
	}
	if !b.hasUnreachable {
		b.onUnreachable = UnreachableDeny
	}
	b.durable = b.durable || !b.hasDurable
}

// CreditLimit returns the index of the credit limit in p.Limits, or -1.
func (p *Policy) CreditLimit() int {
	return slices.IndexFunc(p.Limits, func(l Limit) bool { return l.Credits })
}

// WithTopUps returns a copy of a variant's part whose credit limit is raised by sum. p must have one.
func (p *Policy) WithTopUps(sum int64) *Policy {
	c := *p
	c.Limits = slices.Clone(p.Limits)
	l := &c.Limits[p.CreditLimit()]
	l.Burst = min(l.Burst+sum, bucket.MaxTokens)
	return &c
}

// creditsText is LimitText for a credit limit.
func (p *Policy) creditsText(i int) string {
	l, format := &p.Limits[i], formatCount
	if p.IsPrice(i) {
		format = formatMoney
	}
	if l.NotifyBelow > 0 {
		return "credits " + format(l.Burst) + ", notify_below " + format(l.NotifyBelow)
	}
	return "credits " + format(l.Burst)
}

// creditDefects validates the credit limit, and what the policy combines it with.
func (p *Policy) creditDefects() (ds []defect) {
	var name string
	for i, l := range namedLimits(p.Name, p.Limits) {
		if l.Credits {
			name = l.Name
		}
		if problem := p.creditProblem(i); problem != "" {
			ds = append(ds, defect{"limits", i, fmt.Sprintf("limit %d: %s", i+1, problem)})
		}
	}
	setsCredits := func(l Limit) bool { return l.Credits || l.Name == name && l.Validate() == nil }
	for _, group := range p.plans() {
		for _, value := range slices.Sorted(maps.Keys(group.plans)) {
			var problem string
			switch plan := group.plans[value]; {
			case slices.ContainsFunc(namedLimits(p.Name, plan.Limits), setsCredits):
				problem = creditsAreFixed
			case name != "" && !plan.Unlimited && !plan.isLayer():
				problem = "a list of limits would drop the credits: write a map, such as {requests: 50/s}"
			default:
				continue
			}
			ds = append(ds, defect{"name", -1, fmt.Sprintf("%s %s: %s", group.kind, quoted(value), problem)})
		}
	}
	return ds
}

// creditProblem describes what is wrong with the credits of limit i, or returns "".
func (p *Policy) creditProblem(i int) string {
	switch l := &p.Limits[i]; {
	case l.NotifyBelow < 0 || l.NotifyBelow > 0 && !l.Credits:
		return "notify_below needs credits, and an amount above 0"
	case !l.Credits:
	case i != p.CreditLimit():
		return "a policy has at most one balance: move these credits to another policy, and name it in with"
	case l.Algorithm != bucket.TokenBucket || l.Count != 0 || l.InFlight:
		return "credits never refill: want a token bucket without a rate"
	case l.Consistency != Direct:
		return "only the key's owner knows a balance, so credits need consistency: direct"
	case l.OnUnreachable != UnreachableDeny:
		return "only the key's owner knows a balance, so credits need on_unreachable: deny"
	case l.OwnerLoss != bucket.LossReplica || !l.Durable:
		return "a failure must not change a balance, so credits need on_owner_loss: replica and durable: true"
	case l.Shadow:
		return "top-ups do not reach limits in shadow mode: remove shadow"
	case p.Sample > 1:
		return "credits are charged for every request: remove sample"
	case p.BlockFor != 0:
		return "a ban would outlast a top-up: move block_for to another policy"
	case p.MaxWait != 0 || p.Protect != nil:
		return "requests cannot queue for credits: move max_wait and protect to another policy"
	case len(p.RedisKeys) > 0:
		return "the Redis listener cannot spend credits: remove redis_keys"
	}
	return ""
}
