package sim

import (
	"fmt"
	"math/big"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/drossel-dev/drossel/bucket"
	"github.com/drossel-dev/drossel/bucket/policy"
)

// fleetGroup is a key under load, and what one bucket would have admitted of it.
type fleetGroup struct {
	policy, key string
	attribute   string        // that has the key; "" is k
	unit        string        // that its limits count
	with        []*fleetGroup // that it is decided with
	idle        bool          // it is asked for with others only
	limits      []bucket.Limit
	unreachable policy.Unreachable
	consistency policy.Consistency
	perSec      float64
	mu          sync.Mutex
	refs        []*reference
	admitted    int64
	recent      []bucket.Instant // admissions of the last moments
	faulted     []int64          // what faults allow, by limit
	ruled       int64            // what failure rules have admitted, and when
	firstRuled  bucket.Instant
	lastRuled   bucket.Instant
	shares      []*reference // like refs, for what fallbacks have admitted
	room        int64        // what the shares of a fleet with guests may add: one request for each node
}

// fleetPolicies are those of the groups, or others: with half the rate and burst of each limit, and one more limit, which never denies, so that
// all stand at another place. However often one takes the place of the other, no more may be admitted than by the higher limits alone.
func fleetPolicies(t testing.TB, groups []*fleetGroup, other bool) *policy.Set {
	var all []policy.Policy
	for _, g := range groups {
		p := policy.Policy{Name: g.policy, Key: []string{g.attr()}}
		for _, w := range g.with {
			p.With = append(p.With, w.policy)
		}
		if other {
			p.Limits = append(p.Limits, policy.Limit{Name: "extra", OnUnreachable: g.unreachable,
				Limit: bucket.Limit{Count: 1e6, Per: time.Second, Burst: 1e6, OwnerLoss: g.limits[0].OwnerLoss}})
		}
		for i, l := range g.limits {
			if other {
				l.Count, l.Burst = max(1, l.Count/2), l.Burst/2
			}
			p.Limits = append(p.Limits, policy.Limit{Name: fmt.Sprint("l", i), Unit: g.unit, Limit: l, OnUnreachable: g.unreachable, Consistency: g.consistency})
		}
		if !slices.ContainsFunc(all, func(q policy.Policy) bool { return q.Name == p.Name }) {
			all = append(all, p)
		}
	}
	set, err := policy.NewSet(all...)
	if err != nil {
		t.Fatal(err)
	}
	return set
}

func (g *fleetGroup) request() policy.Request {
	req := policy.Request{Policy: g.policy, Attributes: map[string]string{g.attr(): g.key}}
	for _, w := range g.with {
		req.Attributes[w.attr()] = w.key
	}
	return req
}

func (g *fleetGroup) attr() string {
	if g.attribute == "" {
		return "k"
	}
	return g.attribute
}

// moment is how long a debit may have been made before a fault and not be in the copy: an interval between snapshots, and
// what one of them may take.
const moment = bucket.Instant(200 * time.Millisecond)

func (g *fleetGroup) admit(now bucket.Instant, degraded bool) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.admitted++
	if degraded {
		if g.ruled++; g.ruled == 1 {
			g.firstRuled = now
		}
		g.lastRuled = now
		for i, l := range g.limits {
			if i == len(g.shares) {
				g.shares = append(g.shares, newReference(l, 0))
			}
			g.shares[i].admit(now, 1, 0)
		}
	}
	g.recent = append(g.recent, now)
	for g.recent[0] < now-moment {
		g.recent = g.recent[1:]
	}
	for _, r := range g.refs {
		r.admit(now, 1, 0)
	}
}

// fault allows what a loss of the owner may cost now, or within a moment: a fault takes a little time to be one. Nothing
// of what the owner had debited is known if its copies are lost as well, and never is it more than a burst.
func (g *fleetGroup) fault(now bucket.Instant, copies bool) {
	g.mu.Lock()
	defer g.mu.Unlock()
	unseen := int64(g.perSec*time.Duration(moment).Seconds()) + 1
	for _, at := range g.recent {
		if at >= now-moment {
			unseen++
		}
	}
	for i, l := range g.limits {
		lost := unseen
		if l.Burst >= 40 { // some of it may have been lent
			lost += l.Burst / 4
		}
		if copies {
			lost = l.Burst
		}
		if l.OwnerLoss == bucket.LossEmpty {
			lost = 0
		}
		g.faulted[i] += min(lost, l.Burst)
	}
}

// excess says how much more was admitted than faults and fallbacks allow, in tokens, of any limit.
func (g *fleetGroup) excess() (excess int64) {
	for i, over := range g.overs() {
		g.mu.Lock()
		excess = max(excess, over-g.faulted[i]-g.ruled)
		g.mu.Unlock()
	}
	return max(excess, g.fallbackExcess())
}

// fallbackExcess returns how much more fallbacks have admitted than on_unreachable guarantees. All local shares
// together are one bucket. A fault may renew some of them.
func (g *fleetGroup) fallbackExcess() (excess int64) {
	g.mu.Lock()
	defer g.mu.Unlock()
	switch g.unreachable {
	case policy.UnreachableAllow:
		return 0
	case policy.UnreachableDeny:
		return g.ruled
	}
	for i, over := range oversOf(g.shares) {
		excess = max(excess, over-g.faulted[i]-g.room)
	}
	return excess
}

// over is what was admitted too much, as the worst of the limits has it.
func (g *fleetGroup) over() int64 { return slices.Max(g.overs()) }

// overs is what was admitted too much, by limit, in tokens rounded up. An admission is seen when
// its answer has come, and meanwhile a full bucket of the reference gains nothing: what flows in then is allowed.
func (g *fleetGroup) overs() []int64 {
	g.mu.Lock()
	defer g.mu.Unlock()
	return oversOf(g.refs)
}

func oversOf(refs []*reference) []int64 {
	overs := make([]int64, len(refs))
	for i, r := range refs {
		late := new(big.Int).Mul(big.NewInt(r.limit.Count), big.NewInt(int64(2*fleetLatest)))
		least := new(big.Int).Add(r.low, late)
		if least.Sign() >= 0 {
			continue
		}
		up := new(big.Int).Add(least.Neg(least), new(big.Int).Sub(r.per, big.NewInt(1)))
		overs[i] = up.Quo(up, r.per).Int64()
	}
	return overs
}

// groupsOf makes the load of most runs: keys that are exhausted for good, keys that refill, and one that is hot.
func fleetGroups() (groups []*fleetGroup) {
	for i := range 20 {
		groups = append(groups, &fleetGroup{policy: "hourly", key: fmt.Sprint(i), perSec: 5,
			limits: []bucket.Limit{{Count: 1, Per: time.Hour, Burst: 10}}})
	}
	for i := range 10 {
		groups = append(groups, &fleetGroup{policy: "both", key: fmt.Sprint(i), perSec: 20,
			limits: []bucket.Limit{{Count: 10, Per: time.Second, Burst: 20}, {Count: 1, Per: time.Minute, Burst: 100}}})
	}
	for i := range 5 { // of these nothing may ever be admitted too much
		groups = append(groups, &fleetGroup{policy: "exact", key: fmt.Sprint(i), perSec: 20, unreachable: policy.UnreachableDeny,
			limits: []bucket.Limit{{Count: 5, Per: time.Second, Burst: 20, OwnerLoss: bucket.LossEmpty}}})
	}
	// Users are decided with their tenant and with the whole service, which are at other owners.
	all := &fleetGroup{policy: "all", attribute: "s", idle: true, perSec: 160, key: "one",
		limits: []bucket.Limit{{Count: 100, Per: time.Second, Burst: 200}}}
	groups = append(groups, all)
	for i := range 2 {
		tenant := &fleetGroup{policy: "tenant", attribute: "t", idle: true, perSec: 80, key: fmt.Sprint(i),
			limits: []bucket.Limit{{Count: 60, Per: time.Second, Burst: 30}, {Count: 1000, Per: time.Minute, Burst: 500}}}
		groups = append(groups, tenant)
		for j := range 4 {
			groups = append(groups, &fleetGroup{policy: "user", key: fmt.Sprint(i, "-", j), perSec: 20, with: []*fleetGroup{tenant, all},
				limits: []bucket.Limit{{Count: 15, Per: time.Second, Burst: 10}}})
		}
	}
	return append(groups,
		&fleetGroup{policy: "hot", key: "one", perSec: 1500,
			limits: []bucket.Limit{{Count: 1000, Per: time.Second, Burst: 1000}}},
		&fleetGroup{policy: "exacthot", key: "one", perSec: 300, unreachable: policy.UnreachableDeny,
			limits: []bucket.Limit{{Count: 200, Per: time.Second, Burst: 400, OwnerLoss: bucket.LossEmpty}}},
	)
}
