package record

import (
	"slices"
	"strings"
	"sync/atomic"
	"unsafe"

	"github.com/drossel-dev/drossel/bucket/policy"
	"github.com/drossel-dev/drossel/node/internal/engine/rules"
)

// otherLabel stands for all routes or tiers that the policies do not name, and for none.
const otherLabel = "(other)"

// Requests counts each request once, however many policies decide it: in total, and by the routes and
// the tiers that the policies name. NewDenials creates it.
type Requests struct {
	total   [32]verdicts
	current atomic.Pointer[labelCounters]
}

// verdicts is one stripe of a counter, and fills a cache line.
type verdicts struct {
	allowed, denied atomic.Uint64
	_               [48]byte
}

type labelCounter [4]verdicts

// labels has a counter for each of its sorted names, and a last one for the rest. Without names it has none.
type labels struct {
	names    []string
	counters []*labelCounter
}

// labelCounters are the counters for one set of policies.
type labelCounters struct {
	byRoute, byTier labels
	routes          policy.RouteLabels
	set             *rules.Set
	chargesLater    []string // the policies with cost.after
	isPlain         bool     // there are neither those nor labels
}

// SetRules sets the labels. Those that remain keep their counts. Calls must not overlap.
func (r *Requests) SetRules(set *rules.Set) {
	old := r.current.Load()
	c := &labelCounters{routes: set.Policies.RouteLabels(), byTier: old.byTier.with(set.Policies.TierLabels())}
	c.byRoute = old.byRoute.with(c.routes.Patterns)
	for _, name := range set.Policies.Names() {
		if p, err := set.Policies.Policy(name); err == nil && p.CostAfter {
			c.chargesLater = append(c.chargesLater, name)
		}
	}
	c.set = set
	c.isPlain = c.chargesLater == nil && c.byRoute.counters == nil && c.byTier.counters == nil
	r.current.Store(c)
}

// with returns labels with other names.
func (l *labels) with(names []string) labels {
	if len(names) == 0 {
		return labels{}
	}
	counters := make([]*labelCounter, len(names)+1)
	for i := range counters {
		counters[i] = new(labelCounter)
	}
	for i, name := range l.names {
		if at, ok := slices.BinarySearch(names, name); ok {
			counters[at] = l.counters[i]
		}
	}
	if l.counters != nil {
		counters[len(names)] = l.counters[len(l.names)]
	}
	return labels{names, counters}
}

// isNew reports whether a check has asked for a verdict. A refund, or a cost that is charged afterwards,
// belongs to a request that was counted before.
func (c *labelCounters) isNew(req *policy.Request, d *policy.Decision) bool {
	if declaresEnd(req) {
		return false
	}
	mayBeCharge := c.chargesLater != nil && (d.Policy == "" || slices.Contains(c.chargesLater, d.Policy))
	return !mayBeCharge || !c.set.OnlyCharges(req)
}

func declaresEnd(req *policy.Request) bool { return req.Refund || req.Phase == policy.Completion }

// Add counts one request.
func (r *Requests) Add(req *policy.Request, allowed bool) {
	if allowed {
		r.AddN(req, 1, 0)
	} else {
		r.AddN(req, 0, 1)
	}
}

// AddN counts several equal requests.
func (r *Requests) AddN(req *policy.Request, allowed, denied uint64) {
	c := r.current.Load()
	var route, tier int
	if c.byRoute.counters != nil {
		route = c.routeOf(req)
	}
	if c.byTier.counters != nil {
		tier = c.tierOf(req)
	}
	r.add(c, route, tier, allowed, denied)
}

// AddGroup counts checks that were decided together, such as Envoy's descriptors, as one request. Its
// route and its tier may be in any of them.
func (r *Requests) AddGroup(reqs []policy.Request, results []policy.Result) {
	c := r.current.Load()
	route := len(c.byRoute.names)
	tier := len(c.byTier.names)
	var count, denied uint64
	for i := range reqs {
		req := &reqs[i]
		if !c.isNew(req, &results[i].Decision) {
			continue
		}
		count = 1
		if !results[i].Decision.Allowed {
			denied = 1
		}
		if route > 0 {
			route = min(route, c.routeOf(req))
		}
		if tier > 0 {
			tier = min(tier, c.tierOf(req))
		}
	}
	r.add(c, route, tier, count-denied, denied)
}

func (c *labelCounters) routeOf(req *policy.Request) int {
	if req.Attributes == nil {
		return len(c.byRoute.names)
	}
	return c.routes.Index(req)
}

func (c *labelCounters) tierOf(req *policy.Request) int {
	if tier := req.Attribute(policy.TierAttribute); tier != "" {
		if at, ok := slices.BinarySearch(c.byTier.names, tier); ok {
			return at
		}
	}
	return len(c.byTier.names)
}

func (r *Requests) add(c *labelCounters, route, tier int, allowed, denied uint64) {
	stripe := stripeOfGoroutine()
	r.total[stripe%len(r.total)].add(allowed, denied)
	stripe %= len(labelCounter{})
	if all := c.byRoute.counters; all != nil {
		all[route][stripe].add(allowed, denied)
	}
	if all := c.byTier.counters; all != nil {
		all[tier][stripe].add(allowed, denied)
	}
}

// stripeOfGoroutine hashes the address of the caller's stack, so that a busy goroutine keeps its cache line.
func stripeOfGoroutine() int {
	var onStack byte
	return int(uint64(uintptr(unsafe.Pointer(&onStack))) * 0x9e3779b97f4a7c15 >> 56)
}

func (v *verdicts) add(allowed, denied uint64) {
	if allowed > 0 {
		v.allowed.Add(allowed)
	}
	if denied > 0 {
		v.denied.Add(denied)
	}
}

// Total returns the counts of all requests.
func (r *Requests) Total() (allowed, denied uint64) { return sumOf(r.total[:]) }

// ByRoute returns all requests and the denied ones by route, or nil if the policies name none.
func (r *Requests) ByRoute() (all, denied map[string]uint64) { return r.current.Load().byRoute.sums() }

// ByTier is like ByRoute.
func (r *Requests) ByTier() (all, denied map[string]uint64) { return r.current.Load().byTier.sums() }

func (l *labels) sums() (all, denied map[string]uint64) {
	if l.counters == nil {
		return nil, nil
	}
	all = make(map[string]uint64, len(l.counters))
	denied = make(map[string]uint64, len(l.counters))
	for i, counter := range l.counters {
		label := otherLabel
		if i < len(l.names) {
			label = strings.ToValidUTF8(l.names[i], "?")
		}
		admissions, denials := sumOf(counter[:])
		all[label] += admissions + denials
		denied[label] += denials
	}
	return all, denied
}

func sumOf(stripes []verdicts) (allowed, denied uint64) {
	for i := range stripes {
		allowed += stripes[i].allowed.Load()
		denied += stripes[i].denied.Load()
	}
	return allowed, denied
}
