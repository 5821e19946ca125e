package policy

import (
	"cmp"
	"encoding/binary"
	"maps"
	"math"
	"slices"
	"time"

	"github.com/drossel-dev/drossel/bucket"
)

const (
	// MaxTiers bounds the order of tiers.
	MaxTiers = 16

	// tierRatio is the weight of a tier over that of the next worse one, unless it has a share.
	tierRatio = 10
	// usualKeepBack is what each tier but the best leaves of a limit, unless it says otherwise.
	usualKeepBack = 0.1
)

// usualFlow are the attributes that tell whose a request is, if the policy has no FairBy.
var usualFlow = []string{tenantAttribute, "caller", userAttribute, "ip"}

// Standing is how the queue of a policy treats a request.
type Standing struct {
	// Tier is the place of the request's tier in the order of the set. 0 is the best, and that of all requests if there is no order. A tier that is
	// missing or unknown counts as the worst.
	Tier uint8
	// Weight is the Share of the tier. By default it is 1 for the worst tier, and ten times as much for each better one.
	Weight float64
	// KeepBack is the part of a limit that the request leaves to better tiers. By default it is 0 for the best tier and 0.1 for the others.
	KeepBack float64
	// Shared says that several tiers are expected to draw on one bucket: the policy has no key, or has FairBy, or the tier states KeepBack.
	Shared bool
}

// queueing is what a policy says about waiting, made ready. All its variants and parts share it.
type queueing struct {
	enforced  bool       // the enforced parts have a queue
	order     []string   // of tiers
	standings []Standing // in that order; one if there is no order
	flow      []part
}

// prepareQueue makes ready what the policy says about waiting. It comes before the variants are made.
func (p *Policy) prepareQueue(order []string) {
	q := &queueing{order: order, enforced: p.MaxWait > 0 || len(order) > 0 && len(p.Key) == 0 && p.whyNoQueue() == ""}
	shared := len(p.Key) == 0 || len(p.FairBy) > 0
	for i, name := range order {
		plan := p.Tiers[name]
		s := Standing{Tier: uint8(i), Weight: cmp.Or(plan.Share, math.Pow(tierRatio, float64(len(order)-1-i))), Shared: shared}
		if plan.KeepBack != nil {
			s.KeepBack, s.Shared, q.enforced = *plan.KeepBack, true, true
		} else if i > 0 {
			s.KeepBack = usualKeepBack
		}
		q.standings = append(q.standings, s)
	}
	if len(order) == 0 {
		q.standings = []Standing{{Weight: 1, Shared: shared}}
	}
	q.flow = p.flowParts()
	p.queue = q
}

// flowParts returns the attributes by which requests take turns. The default is one part with alternatives.
func (p *Policy) flowParts() []part {
	if len(p.FairBy) > 0 {
		return partsOf(p.FairBy, p.kinds)
	}
	var usual part
	for _, name := range usualFlow {
		if !slices.ContainsFunc(p.parts, func(of part) bool { return slices.Contains(of.names, name) }) {
			usual.names, usual.kinds = append(usual.names, name), append(usual.kinds, p.kinds[name])
		}
	}
	return []part{usual}
}

// HasQueue says whether requests for a part of a policy go through a queue. Of a whole variant it says whether that is so for any of its parts. p may be nil.
//
// The part with the learned limit always has a queue, and other parts in shadow mode never. The rest has one if the policy has MaxWait, if a tier states
// KeepBack, or if the set has an order of tiers and the policy has no key and is neither strict, sampled nor CostAfter.
func (p *Policy) HasQueue() bool { return p != nil && p.hasQueue }

// HasQueues says whether any part of any policy has a queue.
func (s *Set) HasQueues() bool { return s != nil && s.queues }

// Standing returns how the queue treats a request, by its attribute TierAttribute. The policy is one of a Set, or a variant or part of one. It does not
// allocate.
func (p *Policy) Standing(req *Request) Standing {
	q := p.queue
	if i := slices.Index(q.order, p.value(req, TierAttribute)); i >= 0 {
		return q.standings[i]
	}
	return q.standings[len(q.standings)-1]
}

// AppendFlow appends bytes that are the same for requests which share their turns within a tier, and differ for all others. They are made of the
// attributes in FairBy, as keys are. A missing attribute is empty. The bytes have no bound and may hold secrets, so hash them before they are kept or sent.
//
// The policy is one of a Set, or a variant or part of one. It does not allocate if b has room.
func (p *Policy) AppendFlow(b []byte, req *Request) []byte {
	for i := range p.queue.flow {
		part := &p.queue.flow[i]
		value, of := p.firstOf(req, part.names)
		b = append(b, byte(of))
		if value != "" && part.kinds[of].isAddress() {
			var room [64]byte
			address := part.kinds[of].appendSent(room[:0], value)
			b = append(binary.AppendUvarint(b, uint64(len(address))), address...)
		} else {
			b = appendPart(b, value)
		}
	}
	return b
}

// firstOf returns the value of the first of some attributes that a request has, and which it is.
func (p *Policy) firstOf(req *Request, names []string) (value string, of int) {
	for of, name := range names {
		if value := p.value(req, name); value != "" {
			return value, of
		}
	}
	return "", 0
}

// asStated returns a copy of a policy from Go as a file would give it: without a learned limit, and with the policy's MaxWait in pacers that have none.
func (p *Policy) asStated() *Policy {
	c := *p
	c.Limits = paced(stated(p.Limits), p.MaxWait)
	c.Tiers, c.Overrides = maps.Clone(p.Tiers), maps.Clone(p.Overrides)
	for _, of := range c.plans() {
		for value, plan := range of.plans {
			plan.Limits = paced(stated(plan.Limits), p.MaxWait)
			of.plans[value] = plan
		}
	}
	return &c
}

// paced returns limits in which each pacer without a longest wait has this one.
func paced(limits []Limit, maxWait time.Duration) []Limit {
	limits = slices.Clone(limits)
	for i := range limits {
		pace(&limits[i].Limit, maxWait)
	}
	return limits
}

// pace gives the MaxWait of its policy to a pacer that has none.
func pace(l *bucket.Limit, maxWait time.Duration) {
	switch {
	case maxWait <= 0 || l.Algorithm != bucket.Pacer || l.Count == 0:
	case l.MaxWait == math.MaxInt64:
		l.MaxWait = maxWait
	case l.MaxWait == 0 && l.Burst == 0:
		l.MaxWait, l.Burst = maxWait, bucket.MaxTokens
	}
}
