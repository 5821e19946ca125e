package sim

import (
	"context"
	"fmt"
	"math/rand/v2"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/drossel-dev/drossel/bucket"
	"github.com/drossel-dev/drossel/bucket/policy"
	"github.com/drossel-dev/drossel/node"
	"github.com/drossel-dev/drossel/test/machine"
)

// A shortcut is a way to admit without a message, with limits and a pace that lead to it. The pace exceeds some
// of the limits, so denials are repeated without a message too.
type shortcut struct {
	name     string
	limits   [3]bucket.Limit
	gap      time.Duration // between the requests of a caller
	callers  int           // for each kind of change
	isClient bool          // they use the Go client
}

var leasedLimits = [3]bucket.Limit{perMinute(3000, 50), perMinute(9000, 150), perMinute(3000, 100)}

var shortcuts = []shortcut{
	{"standing", [3]bucket.Limit{perMinute(60, 48), perMinute(1000, 1000), perMinute(100, 100)}, 150 * ms, 6, false},
	{"allowance", [3]bucket.Limit{perMinute(30, 64), perMinute(600, 40), perMinute(50, 128)}, 100 * ms, 3, false},
	{"lease", leasedLimits, 8 * ms, 2, false},
	{"client", leasedLimits, 8 * ms, 1, true},
}

func perMinute(count, burst int64) bucket.Limit {
	return bucket.Limit{Count: count, Per: time.Minute, Burst: burst}
}

func (s *shortcut) isLease() bool { return s.gap < 20*ms }

// limitsText returns the field of a policy, a tier or an override for one of the limits.
func (s *shortcut) limitsText(i int) string {
	return fmt.Sprintf("limits: {requests: {rate: %d/min, burst: %d}}", s.limits[i].Count, s.limits[i].Burst)
}

// changingPolicies has a policy for each shortcut and kind of change. edition selects the edited limits.
func changingPolicies(edition int) string {
	var all []string
	for _, s := range shortcuts {
		all = append(all,
			fmt.Sprintf("%s-edit: {key: [k], %s}", s.name, s.limitsText(edition)),
			fmt.Sprintf("%s-override: {key: [k], %s}", s.name, s.limitsText(0)),
			fmt.Sprintf("%s-tier: {key: [k], %s, tiers: {t1: {%s}, t2: {%s}}}",
				s.name, s.limitsText(0), s.limitsText(1), s.limitsText(2)))
	}
	return "policies: {" + strings.Join(all, ", ") + "}"
}

// A changingCaller has one key, and stays on one node. A single node gets the same changes, and is charged what
// the cluster admits.
type changingCaller struct {
	*shortcut
	t      *testing.T
	change string // edit, tier, override or code
	key    string
	random *rand.Rand

	home, away, single *member
	client             *outsider // replaces home for checks, or is nil

	local, denied int // answers without a message, and denials
}

func (c *changingCaller) request(limit int) policy.Request {
	req := policy.Request{Policy: c.name + "-" + c.change}
	switch {
	case c.change == "code":
		req.Limit = &c.limits[limit]
	case c.change == "tier" && limit > 0:
		req.Attributes = map[string]string{"tier": fmt.Sprint("t", limit)}
	}
	return forKey(req, c.key)
}

// setOverride stores a limit for the key. The first is the policy's own, and needs no override.
func (c *changingCaller) setOverride(limit int) {
	override := policy.KeyLimits{Policy: c.request(0).Policy, Key: c.key}
	if limit > 0 {
		override.Text = c.limitsText(limit)
	}
	for _, m := range []*member{c.away, c.single} {
		if err := m.SetLimits(context.Background(), []policy.KeyLimits{override})[0].Err; err != nil {
			c.t.Error(err)
		}
	}
}

// compare sends a request to the cluster and then to the single node, and returns both answers.
func (c *changingCaller) compare(
	check func(context.Context, policy.Request) (policy.Decision, error), req policy.Request,
) (got, want policy.Decision) {
	got, err := check(context.Background(), req)
	if err != nil || got.Degraded {
		c.t.Errorf("%s/%s: %+v, %v", req.Policy, c.key, got, err)
	}
	if got.DecidedBy == policy.Lease {
		c.local++
	}
	if req.CheckOnly = !got.Allowed; req.CheckOnly {
		c.denied++
	}
	// A repeated denial does not reach the owner, so it must not change the key's limits at the single node either.
	if got.DecidedBy == policy.DenyLease && !c.isLease() {
		return got, got
	}
	if want, err = c.single.Check(context.Background(), req); err != nil {
		c.t.Error(err)
	}
	return got, want
}

const changeInterval = 12 * time.Second

// runRound changes the key's limits, and sends requests for a part of changeInterval.
func (c *changingCaller) runRound(round int) {
	limit := c.random.IntN(len(c.limits))
	if c.change == "override" {
		c.setOverride(limit)
	}
	pause := []time.Duration{0, 0, 300 * ms, 3 * time.Second, 8 * time.Second}[c.random.IntN(5)]
	lasts := []time.Duration{c.gap, time.Second, changeInterval, changeInterval}[c.random.IntN(4)]
	// The single node decides a few milliseconds after the cluster, in which a token may refill.
	check, mayExceed := c.home.Check, 1
	if c.isLease() {
		lasts = min(lasts, 4*time.Second)
	}
	if c.client != nil {
		check = c.client.Check
		if c.change != "tier" { // a client learns of other changes within a second
			pause = max(pause, time.Second)
		}
	}
	time.Sleep(pause)

	var exceeded int
	stray := 1 + c.random.IntN(2*int(time.Second/c.gap))
	for i, end := 0, time.Now().Add(min(lasts, changeInterval-pause)); time.Now().Before(end); i++ {
		req, via := c.request(limit), check
		if i == stray && (c.change == "tier" || c.change == "code") { // one request has other limits
			req, via = c.request(c.random.IntN(len(c.limits))), c.away.Check
			if c.isLease() { // a holder learns of them when it renews its lease, within a second
				mayExceed += int(leasedLimits[1].Count-leasedLimits[0].Count) / 60
			}
		}
		next := time.Now().Add(c.gap)
		got, want := c.compare(via, req)
		if got.Allowed && !want.Allowed {
			exceeded++
		}
		// Refill lags by what shares have admitted. Leases and repeated denials have their own bounds.
		if !got.Allowed && got.DecidedBy == policy.Owner && !c.isLease() && want.Remaining > 24 {
			c.t.Errorf("round %d: %s/%s is denied, and has %d left at a single node", round, req.Policy, c.key, want.Remaining)
		}
		time.Sleep(time.Until(next))
	}
	if exceeded > mayExceed {
		c.t.Errorf("round %d: %s/%s is admitted %d times more than by a single node, under %s",
			round, c.request(limit).Policy, c.key, exceeded, c.limitsText(limit))
	}
}

// newChangingCallers returns the callers of all shortcuts and kinds of change, spread over the nodes.
func newChangingCallers(t *testing.T, seed uint64, cluster *fleet, single *member) (all []*changingCaller) {
	nodes := cluster.ready()
	for i := range shortcuts {
		s := &shortcuts[i]
		for _, change := range []string{"edit", "tier", "override", "code"} {
			for range s.callers {
				n := len(all)
				c := &changingCaller{
					shortcut: s, t: t, change: change, key: fmt.Sprint("caller", n), random: draw(seed, "caller", n),
					home: nodes[n%len(nodes)], away: nodes[(n+1)%len(nodes)], single: single,
				}
				if s.isClient && change == "code" { // clients lease no rates in code
					continue
				}
				if s.isClient {
					c.client = cluster.dial(new(outsider), c.home.name)
				}
				all = append(all, c)
			}
		}
	}
	return all
}

// TestChangedLimitsApplyAsAtOneNode compares a cluster with a single node, while edits, tiers, overrides and rates in
// code change the limits of keys whose checks need no message.
func TestChangedLimitsApplyAsAtOneNode(t *testing.T) {
	machine.Sweep(t)
	machine.SkipRace(t)
	for seed := range uint64(max(*seeds, machine.Seeds(1, 1, 20))) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) { compareChanges(t, seed) })
		})
	}
}

func compareChanges(t *testing.T, seed uint64) {
	start := func(names ...string) *fleet {
		f := newFleet(t, seed, nil, func(c *node.Config) {
			c.Deadline = 0
			c.Store = nil
		})
		for _, name := range names {
			f.start(name)
		}
		f.settle()
		return f
	}
	cluster, single := start("a", "b", "c"), start("single")
	callers := newChangingCallers(t, seed, cluster, single.get("single"))
	cluster.loading.Go(func() { // visitors, for whom nodes keep their standing allowances
		for i := 0; !cluster.stop.Load(); i++ {
			time.Sleep(70 * ms)
			_, _ = cluster.ready()[i%3].Allow(context.Background(), "standing-tier", fmt.Sprint(i))
		}
	})

	editions := draw(seed, "editions")
	for round, edition := 0, 0; round < 8; round++ {
		edition = (edition + 1 + editions.IntN(2)) % 3
		cluster.apply(changingPolicies(edition))
		single.apply(changingPolicies(edition))
		var running sync.WaitGroup
		for _, c := range callers {
			running.Go(func() { c.runRound(round) })
		}
		running.Wait()
	}

	local, denied := make(map[string]int), make(map[string]int)
	for _, c := range callers {
		local[c.name] += c.local
		denied[c.name] += c.denied
	}
	t.Logf("admitted without a message: %v; denied: %v", local, denied)
	for _, s := range shortcuts {
		if local[s.name] < 100 || denied[s.name] < 20 {
			t.Errorf("%s: too few to show anything", s.name)
		}
	}
}
