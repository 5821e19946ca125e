package sim

import (
	"cmp"
	"context"
	"fmt"
	"math/rand/v2"
	"runtime/debug"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/drossel-dev/drossel/bucket"
	"github.com/drossel-dev/drossel/bucket/policy"
	"github.com/drossel-dev/drossel/node"
	"github.com/drossel-dev/drossel/ring"
	"github.com/drossel-dev/drossel/test/machine"
)

// A largeRun takes a largeFleet through events under load. It fails if a partition has two deciders, if a running
// instance fails a check, or if more is admitted, denied or charged than the oracles allow.
type largeRun struct {
	*largeFleet
	seed       uint64
	partitions int
	rounds     int
	groups     []*fleetGroup
	keys       atomic.Int64

	costMu sync.Mutex
	cost   eventCost
}

// An eventCost is what an event has cost.
type eventCost struct {
	checks, fallbacks int
	newDenied         int           // first requests of a client that were denied
	lost              int           // of 300 exhausted keys, those that are admitted again
	gap               time.Duration // the longest that one partition had no decider
	noQuorum          time.Duration // the longest that none had one
	disturbed         time.Time     // the last fallback or gap
}

func testLargeFleet(t *testing.T, size, partitions int, steps ...func(*largeRun)) {
	machine.SkipRace(t)
	// A thousand instances keep gigabytes alive, which the GOGC of test/run would multiply by five.
	defer debug.SetMemoryLimit(debug.SetMemoryLimit(10 << 30))
	synctest.Test(t, func(t *testing.T) {
		r := newLargeRun(t, cmp.Or(*seed, 1), size, func(c *node.Config) { c.Ring.Partitions = partitions })
		for _, step := range steps {
			step(r)
		}
	})
}

// newLargeRun starts a fleet. adjust may be nil.
func newLargeRun(t *testing.T, seed uint64, size int, adjust func(*node.Config)) *largeRun {
	r := &largeRun{seed: seed, partitions: ring.DefaultPartitions}
	r.groups = []*fleetGroup{
		{policy: "hot", key: "one", perSec: 100, limits: []bucket.Limit{{Count: 50, Per: time.Second, Burst: 100}}},
		{policy: "daily", key: "one", perSec: 2, limits: daily},
	}
	for i := range min(size, 40) { // of these, nothing may ever be admitted in excess
		r.groups = append(r.groups, &fleetGroup{
			policy: "exact", key: fmt.Sprint(i), perSec: 6, unreachable: policy.UnreachableDeny,
			limits: []bucket.Limit{{Count: 2, Per: time.Second, Burst: 2, OwnerLoss: bucket.LossEmpty}},
		})
	}
	for _, g := range r.groups {
		g.refs = []*reference{newReference(g.limits[0], 0)}
		g.faulted = []int64{0}
	}
	r.largeFleet = newLargeFleet(t, seed, fleetPolicies(t, append(slices.Clone(r.groups), ampleQuota()), false))
	r.adjust = adjust
	t.Cleanup(r.close)
	if size == 0 {
		return r
	}
	r.seatFirst(size)
	r.add(min(size, 3)) // only these wait for DNS, which saves simulating the others meanwhile
	r.add(min(size, 33) - len(r.running()))
	r.add(size - len(r.running()))
	r.partitions = r.running()[0].Stats().Partitions
	r.awaitSeats()
	t.Logf("%d instances have started after %v", size, time.Since(r.began).Round(time.Second))
	return r
}

// add creates 100 instances a second, and waits until they are ready.
func (r *largeRun) add(n int) {
	for range n {
		r.create(fmt.Sprint(r.rounds), time.Second)
		time.Sleep(10 * ms)
	}
	r.pending.Wait()
}

func (r *largeRun) kill(victims []*instance) {
	for _, in := range victims {
		r.stop(in, false)
	}
}

// roll replaces all instances with the defaults of a Deployment: a quarter surges, and a
// quarter may be unavailable. It creates and deletes up to 100 instances a second.
func (r *largeRun) roll(graceful bool) {
	const step = 10
	old, build := r.running(), fmt.Sprint(r.rounds)
	// After seatFirst, the order of age would stop all owners together. That of the names is random.
	slices.SortFunc(old, func(a, b *instance) int { return cmp.Compare(a.name, b.name) })
	n, created := len(old), 0
	for progress := time.Now(); time.Since(progress) < 2*time.Minute; time.Sleep(100 * ms) {
		ready := len(r.where(func(in *instance) bool { return in.build == build && in.started }))
		for range min(step, len(old)-max(0, n-n/4-ready)) {
			r.stop(old[len(old)-1], graceful)
			old = old[:len(old)-1]
			progress = time.Now()
		}
		if ready == n && len(old) == 0 {
			r.pending.Wait()
			return
		}
		for range min(step, n-created, n+(n+3)/4-created-len(old)) {
			r.create(build, 3*time.Second)
			created++
		}
	}
	r.t.Error("the rollout has stalled")
}

// roles divides the running instances.
func (r *largeRun) roles() (owners, guests []*instance) {
	for _, in := range r.running() {
		if in.Status().State == "guest" {
			guests = append(guests, in)
		} else {
			owners = append(owners, in)
		}
	}
	return owners, guests
}

// awaitSeats waits until all instances have had the same list for 2 s.
func (r *largeRun) awaitSeats() {
	r.t.Helper()
	var last string
	for began, stable := time.Now(), 0; stable < 2; time.Sleep(time.Second) {
		all := r.running()
		first := all[0].Status()
		i := slices.IndexFunc(all, func(in *instance) bool { return in.Status().Epoch != first.Epoch })
		stable++
		if i >= 0 || first.Epoch != last {
			stable = 0
		}
		last = first.Epoch
		if time.Since(began) > time.Minute {
			r.t.Fatalf("the seats do not settle:\n%+v\n%+v", first, all[max(i, 0)].Status())
		}
	}
}

func (r *largeRun) note(change func(*eventCost)) {
	r.costMu.Lock()
	defer r.costMu.Unlock()
	change(&r.cost)
}

// deciders counts the instances that would decide for each partition now.
func (r *largeRun) deciders() []int {
	var nodes []*node.Node
	r.where(func(in *instance) bool {
		// Authority needs heartbeats, so a large fleet is sampled faster without the instances that send none.
		recent := time.Since(r.began)-time.Duration(in.votedAt.Load()) < time.Second
		if in.Node != nil && !in.ended && (recent || len(r.serving) < 20) {
			nodes = append(nodes, in.Node)
		}
		return false
	})
	counts := make([]int, r.partitions)
	for _, n := range nodes {
		if left := n.Status().AuthoritySecs; left == nil || *left == 0 {
			continue
		}
		for _, p := range n.Partitions() {
			if p.Here == "open" {
				counts[p.Partition]++
			}
		}
	}
	return counts
}

// watchDeciders samples the deciders until ctx ends, at instants at which nothing else happens.
func (r *largeRun) watchDeciders(ctx context.Context) {
	const interval = 100*ms + 1
	gaps := make([]time.Duration, r.partitions)
	for ctx.Err() == nil {
		time.Sleep(interval)
		for part, n := range r.deciders() {
			gaps[part] += interval
			if n > 0 {
				gaps[part] = 0
			}
			if n > 1 {
				r.t.Errorf("%v: partition %d has %d deciders", time.Since(r.began), part, n)
				return
			}
		}
		r.note(func(c *eventCost) {
			c.gap = max(c.gap, slices.Max(gaps).Round(ms))
			c.noQuorum = max(c.noQuorum, slices.Min(gaps).Round(ms))
			if slices.Max(gaps) > 0 {
				c.disturbed = time.Now()
			}
		})
	}
}

// check sends a request to a random instance.
func (r *largeRun) check(req policy.Request) (policy.Decision, error) {
	return (&stickyCaller{run: r}).check(req)
}

// load sends the checks of the oracle's groups, and of 100 new clients a second, until ctx ends.
func (r *largeRun) load(ctx context.Context) {
	var checks sync.WaitGroup
	for i, g := range append(slices.Clone(r.groups), &fleetGroup{policy: "daily", perSec: 100}) {
		dice := rand.New(rand.NewPCG(r.seed, uint64(i)))
		checks.Go(func() {
			for ctx.Err() == nil {
				checks.Go(func() { r.checkGroup(g) })
				time.Sleep(time.Duration(2 * dice.Float64() / g.perSec * float64(time.Second)))
			}
		})
	}
	checks.Wait()
}

func (r *largeRun) checkGroup(g *fleetGroup) {
	req, isNew := g.request(), g.key == ""
	if isNew {
		req = policy.Request{Policy: "daily", Key: fmt.Sprint("f", r.keys.Add(1))}
	}
	caller := stickyCaller{run: r}
	d, err := caller.check(req)
	if err != nil { // the instance has stopped
		return
	}
	if isNew && d.Allowed && d.Degraded {
		defer caller.exceedShare(req)
	}
	if d.Allowed && !isNew {
		g.admit(bucket.Instant(time.Since(r.began)), d.Degraded)
	}
	r.note(func(c *eventCost) {
		c.checks++
		if d.Degraded {
			c.fallbacks++
			if g.unreachable != policy.UnreachableDeny { // those stay closed after a roll call
				c.disturbed = time.Now()
			}
		}
		if isNew && !d.Allowed {
			c.newDenied++
		}
	})
}

// probe checks the 300 keys of this round once, and returns how many are admitted. Owners must decide all.
func (r *largeRun) probe(cost int64) int {
	var admitted, undecided atomic.Int64
	var checks sync.WaitGroup
	for i := range 300 {
		checks.Go(func() {
			d, err := r.check(policy.Request{Policy: "daily", Key: fmt.Sprint("x", r.rounds, "-", i), Cost: cost})
			if err != nil || d.Degraded {
				undecided.Add(1)
			} else if d.Allowed {
				admitted.Add(1)
			}
		})
	}
	checks.Wait()
	if n := undecided.Load(); n > 0 {
		r.t.Errorf("%v: no owner decides %d of 300 keys; %s", time.Since(r.began), n, r.running()[0].Status().Waits)
	}
	return int(admitted.Load())
}

// event runs do under load, and waits until the fleet has settled.
func (r *largeRun) event(name string, faults bool, do func()) (c eventCost) {
	r.t.Helper()
	r.rounds++
	r.probe(10)
	r.cost = eventCost{}
	ctx, stop := context.WithCancel(context.Background())
	var background sync.WaitGroup
	defer background.Wait()
	defer stop()
	background.Go(func() { r.load(ctx) })
	customers := r.serveCustomers(ctx, &background)
	background.Go(func() { r.watchDeciders(ctx) })
	time.Sleep(300 * ms)
	began, cpu := time.Now(), cpuTime()
	for _, g := range r.groups {
		if faults {
			g.fault(bucket.Instant(time.Since(r.began)), true)
		}
	}
	do()
	for done, calm := time.Now(), false; !calm && time.Since(done) < time.Minute; {
		r.awaitSeats()
		r.note(func(c *eventCost) { calm = time.Since(c.disturbed) > time.Second })
	}
	stop()
	background.Wait()
	c = r.cost
	c.lost = r.probe(1)
	r.audit(name, customers, faults, c.lost > 0)
	for _, g := range r.groups {
		g.room = int64(len(r.all))
		if excess := g.excess(); excess > 0 {
			r.t.Errorf("%s: %s/%s has admitted %d too many", name, g.policy, g.key, excess)
		}
	}
	r.t.Logf("%s, %v: %d of %d checks by fallback, %d new clients denied, %d of 300 counts lost; "+
		"longest gap %v, of all partitions %v; %v of CPU", name, time.Since(began).Round(time.Second), c.fallbacks,
		c.checks, c.newDenied, c.lost, c.gap, c.noQuorum, (cpuTime() - cpu).Round(100*ms))
	return c
}

func fewSeats(c *node.Config) {
	c.MaxOwners = 3
	c.Ring.Partitions = 13
}

// withGuests runs a scenario in a fleet with three owners and nine guests. Unless it is empty, a policy
// revision is applied at a guest first.
func withGuests(t *testing.T, revision string, scenario func(t *testing.T, r *largeRun, owners, guests []*instance)) {
	machine.SkipRace(t)
	synctest.Test(t, func(t *testing.T) {
		r := newLargeRun(t, cmp.Or(*seed, 1), 12, fewSeats)
		time.Sleep(5 * time.Second) // connections linger
		owners, guests := r.roles()
		if len(owners) != 3 || owners[0].zone == owners[1].zone {
			t.Fatalf("%d owners, want one in each zone", len(owners))
		}
		if revision != "" {
			a, err := guests[0].Apply(t.Context(), "limits", revision)
			if err != nil || len(a.Nodes) != 12 || slices.ContainsFunc(a.Nodes, func(n policy.NodeEdition) bool { return !n.Has }) {
				t.Fatalf("applied at %+v, %v; want all 12", a.Nodes, err)
			}
		}
		scenario(t, r, owners, guests)
	})
}

// admitting counts the instances that admit a request.
func admitting(t *testing.T, at []*instance, req policy.Request) (n int) {
	t.Helper()
	for _, in := range at {
		d, err := in.Check(t.Context(), req)
		if err != nil {
			t.Fatal(err)
		}
		if d.Allowed {
			n++
		}
	}
	return n
}

func (r *largeRun) isolate(side []*instance, lasts time.Duration) {
	heal := r.partition(side)
	time.Sleep(lasts)
	heal()
	time.Sleep(2 * time.Second)
}

// wantViewsOfAll checks that an operator at a guest hears from every instance.
func (r *largeRun) wantViewsOfAll() {
	_, guests := r.roles()
	began, cpu := time.Now(), cpuTime()
	statuses, reports := 0, 0
	for _, m := range guests[0].Members(r.t.Context()) {
		if m.Status != nil && m.Error == "" {
			statuses++
		}
	}
	o, err := guests[0].Overview(r.t.Context(), "")
	if err != nil {
		r.t.Fatal(err)
	}
	for _, n := range o.Nodes {
		if n.Error == "" {
			reports++
		}
	}
	r.t.Logf("members and overview: %v, and %v of CPU in the whole fleet", time.Since(began), cpuTime()-cpu)
	if size := len(r.running()); statuses != size || reports != size {
		r.t.Errorf("%d statuses and %d reports, want %d", statuses, reports, size)
	}
}

// cpuTime is what this process has used, or 0 on systems that do not say.
func cpuTime() time.Duration {
	used, _ := machine.CPU()
	return used
}
