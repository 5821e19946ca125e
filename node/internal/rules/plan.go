package rules

import (
	"cmp"
	"fmt"
	"runtime"
	"slices"
	"time"

	"github.com/cespare/xxhash/v2"

	"github.com/drossel-dev/drossel/bucket"
	"github.com/drossel-dev/drossel/bucket/policy"
	"github.com/drossel-dev/drossel/bucket/table"
	"github.com/drossel-dev/drossel/node/internal/central"
	"github.com/drossel-dev/drossel/node/internal/divide"
)

// Plan is one list of limits, ready for use: those of a policy, of one of its tiers or overrides, of a key, or the ones of these that are in
// shadow mode. It is immutable, and good for as long as anybody uses it.
type Plan struct {
	Name   string
	Policy *policy.Policy // nil if the limits came with the request and no policy has the name
	Inline bool           // the limits came with the request
	Rule   *Rule          // of the policy; nil if the plan is inline or in shadow mode

	Limits []policy.Limit
	Group  *table.Group // the same limits as buckets have them
	Leased bool         // owners may lend tokens of them
	After  bool         // what a request costs is known when it has ended, and always charged
	// Queues says that requests take their cost in turns. Protects says that the only limit is the learned one of a backend, and has no bucket.
	Queues, Protects bool
	// Unstored is set if there are too many inline limits to store this one, so that the fallback decides.
	Unstored bool
	// ByAPIKey is Policy.HasAPIKey. It is false for an inline plan.
	ByAPIKey bool
	// Central are the same limits as Redis decides them; nil if it does not.
	Central  *central.Limits
	Fallback Fallback

	Counts  *Counts
	Keys    *KeyCache // nil if the plan is inline, or the key is a secret
	Sampler *Sampler  // nil if every check is decided

	builder *Builder
	version uint64    // of the policies; 0 if inline
	entry   uint64    // names the key override that the limits come from; 0 if they do not
	plain   bool      // all limits cost a request the same, and nothing is weighed
	atOnce  *Plan     // for requests that can't wait; nil if no limit has any wait
	days    *days     // nil unless requests bring their billing day
	label   uint32    // see Variant
	of      *Plan     // whose limits a copy uses
	spoken  []speaker // by limit
	shares  *shares

	override string // the text of the key override that the limits come from, or ""
}

// speaker is what decisions say of the limit that speaks.
type speaker struct {
	name     string
	unit     string
	capacity int64
	overage  int64 // with less than that remaining a quota is exceeded
	window   time.Duration
	scale    int64 // of a limit of money how many of what it counts are one unit of the currency; else 0
	denials  *Denials
	refills  bool
}

// told returns a number of what the limit counts as decisions tell it: money in whole units of the currency, rounded down.
func (s *speaker) told(n int64) int64 {
	if s.scale > 0 {
		return n / s.scale
	}
	return n
}

// plan interns the limits of a variant of a policy. entry names the key override that they come from, or is 0.
func (b *Builder) plan(p *policy.Policy, version uint64, c *Counts, keys *KeyCache, entry uint64) (*Plan, error) {
	pl, err := b.planWith(p, p.Limits, version, c, keys, entry)
	if err == nil && p.StartsByRequest() {
		pl.days = new(days)
	}
	return pl, err
}

func (b *Builder) planWith(p *policy.Policy, limits []policy.Limit, version uint64, c *Counts, keys *KeyCache, entry uint64) (*Plan, error) {
	pl, err := b.planOf(p, limits, version, c, keys, entry)
	if err == nil && slices.ContainsFunc(limits, mayWait) {
		pl.atOnce, err = b.planOf(p, withoutWaiting(limits), version, c, keys, entry)
	}
	return pl, err
}

// Uncapped returns the plan with the largest possible capacities, for a key without an override. A look
// under it reports all usage, even that above the limits.
func (p *Plan) Uncapped() (*Plan, error) {
	limits := slices.Clone(p.Limits)
	for i := range limits {
		l := &limits[i]
		if l.Burst = bucket.MaxTokens; l.Algorithm != bucket.TokenBucket {
			l.Count = l.Burst
		}
		if l.Algorithm == bucket.Pacer { // its capacity is a waiting time
			*l = p.Limits[i]
		}
	}
	pl, err := p.builder.planOf(p.Policy, limits, p.version, p.Counts, nil, 0)
	if err != nil {
		return nil, err
	}
	return pl.Unscaled(), nil
}

func mayWait(l policy.Limit) bool { return l.Algorithm == bucket.Pacer && l.Capacity() > 1 }

// withoutWaiting returns the limits with pacers that have no queue. They are the same limits to a bucket, which goes on under whatever it is
// asked for with, so requests that can wait and others are paced together.
func withoutWaiting(limits []policy.Limit) []policy.Limit {
	limits = slices.Clone(limits)
	for i := range limits {
		if mayWait(limits[i]) {
			limits[i].Burst, limits[i].MaxWait = 0, 0
		}
	}
	return limits
}

// For returns the plan for a request: that of its billing day, and one by which none has to wait if the request can't.
func (p *Plan) For(req *policy.Request) *Plan {
	if p == nil || p.atOnce == nil && p.days == nil {
		return p
	}
	return p.formFor(req)
}

func (p *Plan) formFor(req *policy.Request) *Plan {
	if p = p.OnDay(p.Policy.BillingDay(req)); p.atOnce != nil && req.NoWait {
		return p.atOnce
	}
	return p
}

// setRule sets whose plan it is, and the text of the key override that it comes from, if any.
func (p *Plan) setRule(r *Rule, override string) {
	if p.Rule, p.override = r, override; p.atOnce != nil {
		p.atOnce.setRule(r, override)
	}
}

func (b *Builder) planOf(p *policy.Policy, limits []policy.Limit, version uint64, c *Counts, keys *KeyCache, entry uint64) (*Plan, error) {
	pl := &Plan{
		builder: b, version: version, entry: entry, Name: p.Name, Policy: p, Limits: limits, Leased: p.Leased() && !p.CostAfter, After: p.CostAfter,
		Counts: c, Keys: keys, Queues: p.HasQueue(), Protects: limits[0].Learned, ByAPIKey: p.HasAPIKey(),
	}
	_, label := p.Variant()
	if pl.label = NameHash(label); entry == 0 {
		pl.Sampler = newSampler(p)
	}
	if err := pl.intern(); err != nil {
		return nil, err
	}
	if p.IsStrict() {
		pl.Central = central.NewLimits(pl.Name, pl.Group.Limits(), p.Strict)
	}
	pl.shares = new(shares)
	runtime.AddCleanup(pl, pinned.release, pinned{pl.Group, pl.shares}) // checks under way may outlive the set of policies
	return pl, nil
}

// pinned are the limits that a plan uses.
type pinned struct {
	group  *table.Group
	shares *shares
}

func (p pinned) release() {
	p.group.Release()
	p.shares.release()
}

// inlineLimitName names the limit of a request that brought its own.
const inlineLimitName = "inline"

// Inline makes a plan for one request with a limit of its own. set has the policy that it may name. The caller calls Done.
func (b *Builder) Inline(set *Set, req *policy.Request) (*Plan, error) {
	p := &Plan{builder: b, Name: req.Policy, Inline: true, Leased: req.Limit.Algorithm.Lends(), Counts: &b.Counters.Inline}
	if r := set.rules[req.Policy]; r != nil {
		p.Policy = r.Policy
	}
	p.Limits = []policy.Limit{{Name: inlineLimitName, Limit: *req.Limit}}
	if req.NoWait {
		p.Limits = withoutWaiting(p.Limits)
	}
	if err := p.intern(); err != nil {
		return nil, fmt.Errorf("%w: %w", policy.ErrInvalid, err)
	}
	return p, nil
}

func (p *Plan) intern() (err error) {
	limits := make([]bucket.Limit, len(p.Limits))
	p.spoken = make([]speaker, len(p.Limits))
	for i, l := range p.Limits {
		s := &p.spoken[i]
		limits[i], *s = l.Limit, speaker{l.Name, cmp.Or(l.Unit, policy.Requests), l.Capacity(), l.Overage(), l.Window(), 0, nil, false}
		s.refills = l.Algorithm == bucket.TokenBucket || l.Algorithm == bucket.Pacer
		if !p.Inline && p.Policy.IsPrice(i) {
			s.scale = policy.PriceScale
			s.capacity = s.told(s.capacity)
		}
		if !p.Inline {
			limits[i].Tag, s.denials = tagOf(p.Name, l.Name), p.Counts.denialsOf(l.Name)
		}
		limits[i].Skipped = !p.Inline && p.Policy.Lacks(i)
	}
	p.plain = p.Inline || p.Policy.Plain() && !p.After
	lacks := func(int) bool { return false }
	if !p.Inline {
		lacks = p.Policy.Lacks
	}
	p.Fallback = fallbackOf(p.Limits, lacks)
	if p.Inline {
		var storable bool
		p.Group, storable, err = p.builder.Limits.InternTransient(limits)
		p.Unstored = !storable
		return err
	}
	p.Group, err = p.builder.Limits.InternFor(limits, p.version, p.entry)
	return err
}

// tagOf tells a limit from all others, on all nodes.
func tagOf(policy, limit string) uint64 {
	return max(1, xxhash.Sum64String(policy+"\x00"+limit)) // neither has a zero byte in it
}

// Done releases the limits of an inline plan. Those of others are released when nobody uses them any more.
func (p *Plan) Done() {
	if p.Inline {
		p.Group.Release()
	}
}

// IsStrict says that Redis decides by the plan.
func (p *Plan) IsStrict() bool { return p.Central != nil }

// IsFlat says that a request costs all limits the same, and nothing is wrong with that: nearly every one does.
func (p *Plan) IsFlat(req *policy.Request) bool {
	return p.plain && req.Costs == nil && 0 <= req.Cost && req.Cost <= bucket.MaxTokens && req.Ago == 0
}

// Costs returns what a request costs each limit: cost if all cost the same, and then each is nil, or else the largest.
func (p *Plan) Costs(req *policy.Request) (cost int64, each []int64, err error) {
	if p.Inline {
		cost, err = req.Tokens()
		return cost, nil, err
	}
	if cost, each, err = p.Policy.Costs(req); err == nil && req.Refund && req.Ago > 0 {
		cost, each = p.refundable(req, cost, each)
	}
	return cost, each, err
}

// AllCosts returns the costs of all limits, if each is nil too.
func (p *Plan) AllCosts(cost int64, each []int64) []int64 {
	if len(each) > 0 {
		return each
	}
	return slices.Repeat([]int64{cost}, len(p.Limits))
}

// Never returns the first limit that never admits as much, or -1.
func (p *Plan) Never(cost int64, each []int64) int {
	if len(each) == 0 {
		if least := p.Fallback.Least; cost > p.Limits[least].Most() {
			return least
		}
		return -1
	}
	for i, cost := range each {
		if cost > p.Limits[i].Most() {
			return i
		}
	}
	return -1
}

// Capacity is the capacity of a limit.
func (p *Plan) Capacity(limit int) int64 { return p.Limits[limit].Capacity() }

// Scale is how many of what a limit counts decisions tell as one.
func (p *Plan) Scale(limit int) int64 { return max(1, p.spoken[limit].scale) }

// Unscaled returns a copy whose decisions tell what remains of money in billionths.
func (p *Plan) Unscaled() *Plan {
	c := *p
	c.of, c.spoken = p, slices.Clone(p.spoken)
	for i := range c.spoken {
		c.spoken[i].scale = 0
	}
	return &c
}

// Shard returns the plan and the bucket of one shard of a strict key. Other keys have only shard 0.
func (p *Plan) Shard(id bucket.ID, shard int) (*Plan, bucket.ID) {
	if p.Policy.Strict.Shards <= 1 {
		return p, id
	}
	c := *p
	c.of, c.Limits = p, slices.Clone(p.Limits)
	for i := range c.Limits {
		c.Limits[i].Limit = divide.Limit(c.Limits[i].Limit, p.Policy.Strict.Shards, shard)
	}
	c.Central, id = p.Central.Shard(id, shard)
	return &c, id
}

// LimitNamed returns the limit with a name, or -1.
func (p *Plan) LimitNamed(name string) int {
	return slices.IndexFunc(p.spoken, func(s speaker) bool { return s.name == name })
}

// Describe makes a decision of the answer of a limit, given by a node.
func (p *Plan) Describe(d *policy.Decision, a bucket.Decision, limit int, by policy.DecidedBy, node string) {
	s := &p.spoken[limit]
	*d = policy.Decision{} // and then field by field: a literal with values would be made beside d and copied, which takes 6 ns more
	d.Allowed, d.Never = a.Allowed, a.Never()
	d.DecidedBy, d.Node = by, node
	d.Policy, d.LimitName, d.Unit = p.Name, s.name, s.unit
	d.Limit, d.Window, d.Refills = s.capacity, s.window, s.refills
	d.Overage = a.Allowed && a.Remaining < s.overage
	d.Remaining, d.RetryAfter, d.ResetAfter = s.told(a.Remaining), a.RetryAfter, a.ResetAfter
}
