package sim

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/drossel-dev/drossel/bucket/policy"
	"github.com/drossel-dev/drossel/node"
)

// lives is a cluster with disks that all nodes of end, and start again.
type lives struct {
	*fleet
	disks  map[string]*groupDisk
	expect int
}

const durableYAML = `
version: 1
policies:
  month: {key: [k], limits: [{quota: 1000/month}]}
  hour: {key: [k], limits: [{rate: 1000/h}]}
  log: {key: [k], limits: [{rate: 500/h, algorithm: sliding_window}]}
  first: {key: [k], limits: [{rate: 1000/2h, algorithm: first_hit_window}]}
  said: {key: [k], limits: [{rate: 60/min, burst: 1000, durable: true}]}
  short: {key: [k], limits: [{rate: 1000/min}]}
  window: {key: [k], limits: [{rate: 2000/s, algorithm: sliding_window}]}
`

func newLives(t *testing.T, seed uint64) *lives {
	t.Helper()
	set, err := policy.Parse("limits.yaml", []byte(durableYAML))
	if err != nil {
		t.Fatal(err)
	}
	l := &lives{disks: map[string]*groupDisk{}}
	l.fleet = newFleet(t, seed, nil, func(c *node.Config) {
		c.Policies, c.PolicySource = set, node.Source{}
		if l.disks[c.Name] == nil {
			l.disks[c.Name] = new(groupDisk)
		}
		c.Groups, c.Expect = l.disks[c.Name], l.expect
	})
	return l
}

// begin starts nodes, all at the same time, and tells them how many they are.
func (l *lives) begin(names ...string) {
	l.t.Helper()
	l.beginTold(len(names), names...)
}

// beginTold starts nodes that are told to expect so many; 0 is that they aren't told.
func (l *lives) beginTold(expect int, names ...string) {
	l.t.Helper()
	l.expect = expect
	l.mu.Lock()
	clear(l.nodes)
	l.mu.Unlock()
	for _, name := range names {
		if l.disks[name] == nil {
			l.disks[name] = new(groupDisk)
		}
	}
	var starting sync.WaitGroup
	for _, name := range names {
		starting.Go(func() { l.start(name) })
		time.Sleep(10 * time.Millisecond)
	}
	starting.Wait()
}

func (l *lives) ask(name, policyName, key string, cost int64) policy.Decision {
	l.t.Helper()
	d, err := l.get(name).Check(context.Background(), policy.Request{
		Policy: policyName, Key: key, Cost: cost, CheckOnly: cost == 0,
	})
	if err != nil {
		l.t.Fatal(err)
	}
	return d
}

// kill ends all nodes without a word, at the same moment.
func (l *lives) kill() {
	for _, d := range l.disks {
		d.fill(true)
	}
	for _, m := range l.living() {
		l.crash(m.name)
	}
	for _, d := range l.disks {
		d.fill(false)
	}
}

var durablePolicies = []string{"month", "hour", "log", "first", "said"}

// spend takes tokens of keys of all policies at any nodes, and returns what of each was admitted.
func (l *lives) spend(r *rand.Rand, checks int) map[string]int64 {
	admitted := map[string]int64{}
	living := l.living()
	for range checks {
		p, key, cost := durablePolicies[r.IntN(len(durablePolicies))], fmt.Sprint("k", r.IntN(20)), 1+r.Int64N(3)
		if d := l.ask(living[r.IntN(len(living))].name, p, key, cost); d.Allowed && !d.Degraded {
			admitted[p+"/"+key] += cost
		}
		time.Sleep(time.Duration(r.IntN(3)) * time.Millisecond)
	}
	return admitted
}

// separate cuts the links between sides, and heals all others. Gossip notices a second later.
func (l *lives) separate(sides []string) {
	sideOf := func(name string) int {
		return slices.IndexFunc(sides, func(side string) bool { return strings.Contains(side, name[1:]) })
	}
	for _, a := range fiveNodes {
		for _, b := range fiveNodes {
			if a == b {
				continue
			}
			isCut := sideOf(a) != sideOf(b)
			if isCut {
				l.network.Cut(a, b)
			} else {
				l.network.Heal(a, b)
			}
			time.AfterFunc(time.Second, func() { l.roster.see(a, b, isCut) })
		}
	}
}

// reserveAll reserves 100 tokens of each key at n1, and returns a function that settles them all at a node.
func (l *lives) reserveAll(begin bool, life time.Duration) (settle func(at string, tokens int64)) {
	return l.reserveAllAt("n1", begin, life)
}

func (l *lives) reserveAllAt(name string, begin bool, life time.Duration) (settle func(at string, tokens int64)) {
	var ids sync.Map
	l.eachKey(func(key string) error {
		req := policy.ReserveRequest{Begin: begin, Life: life, Known: map[string]int64{"tokens": 100}}
		req.Policy = "llm"
		req.Key = key
		r, err := l.get(name).Reserve(l.t.Context(), req)
		ids.Store(key, r.ID)
		return err
	})
	return func(at string, tokens int64) {
		l.eachKey(func(key string) error {
			id, _ := ids.Load(key)
			_, err := l.get(at).Settle(l.t.Context(), id.(string), map[string]int64{"tokens": tokens})
			return err
		})
	}
}

// stopCutOff stops nodes gracefully, although they cannot hand anything off.
func (l *lives) stopCutOff(names ...string) {
	for _, name := range names {
		ctx, cancel := context.WithTimeout(l.t.Context(), time.Second)
		_ = l.get(name).Leave(ctx)
		cancel()
		l.crash(name)
	}
}

const quotasYAML = `
version: 1
units: [tokens]
policies:
  llm: {key: [k], consistency: direct, limits: [{quota: 1000/month, unit: tokens}]}
  open: {key: [k], consistency: direct, limits: [{quota: 1000/month}]}
  closed: {key: [k], consistency: direct, on_unreachable: deny, limits: [{quota: 1000/month}]}
`

const (
	quotaKeys = 100
	quotaHeal = 20 * time.Second
)

var fiveNodes = []string{"n1", "n2", "n3", "n4", "n5"}

// newQuotas starts five nodes, and uses 100 of each key's quota.
func newQuotas(t *testing.T, seed uint64, disks bool) *lives {
	t.Helper()
	return newQuotasAt(t, seed, fiveNodes, func(c *node.Config) {
		if c.Heal = quotaHeal; !disks {
			c.Groups = nil
		}
	})
}

// newQuotasAt starts nodes with disks, and uses 100 of each key's quota.
func newQuotasAt(t *testing.T, seed uint64, names []string, change func(*node.Config)) *lives {
	t.Helper()
	set, err := policy.Parse("limits.yaml", []byte(quotasYAML))
	if err != nil {
		t.Fatal(err)
	}
	l := &lives{disks: map[string]*groupDisk{}}
	l.fleet = newFleet(t, seed, nil, func(c *node.Config) {
		c.Policies, c.PolicySource, c.Expect, c.Heal = set, node.Source{}, l.expect, time.Hour
		c.Deadline, c.Groups = 100*time.Millisecond, l.disks[c.Name]
		change(c)
	})
	l.begin(names...)
	time.Sleep(2 * time.Second)
	l.useAll("n1", "open", 100)
	l.useAll("n1", "closed", 100)
	time.Sleep(time.Second)
	return l
}

// askAll checks all keys of a policy at once.
func (l *lives) askAll(at, policyName string, cost int64) []policy.Decision {
	all := make([]policy.Decision, quotaKeys)
	var asking sync.WaitGroup
	for i := range all {
		asking.Go(func() { all[i] = l.ask(at, policyName, fmt.Sprint("k", i), cost) })
	}
	asking.Wait()
	return all
}

func (l *lives) useAll(at, policyName string, cost int64) {
	l.t.Helper()
	for i, d := range l.askAll(at, policyName, cost) {
		if !d.Allowed || d.Degraded {
			l.t.Fatalf("%s/k%d at %s: %+v", policyName, i, at, d)
		}
	}
}

func (l *lives) wantUsed(at, policyName string, want int64) {
	l.t.Helper()
	wrong := map[string]int{}
	for _, d := range l.askAll(at, policyName, 0) {
		if d.Degraded {
			wrong["degraded"]++
		} else if used := d.Limit - d.Remaining; used != want {
			wrong[fmt.Sprint(used, " used")]++
		}
	}
	if len(wrong) > 0 {
		l.t.Errorf("%s: want %d used of each key, got for some: %v", policyName, want, wrong)
	}
}

// crashNow ends nodes without a last write to their disks.
func (l *lives) crashNow(names ...string) {
	for _, name := range names {
		l.disks[name].fill(true)
	}
	for _, name := range names {
		l.crash(name)
		l.disks[name].fill(false)
	}
}

// starve stalls the traffic of every node for 120 to 480 ms at a time, with 40 to 160 ms between.
func (l *lives) starve(seed uint64, lasts time.Duration) {
	var mu sync.Mutex
	stalled := map[string]bool{}
	set := func(name string, is bool) {
		mu.Lock()
		defer mu.Unlock()
		stalled[name] = is
		for _, other := range fiveNodes {
			if other == name || stalled[other] {
				continue
			}
			change := l.network.Heal
			if is {
				change = l.network.Cut
			}
			change(name, other)
			change(other, name)
		}
	}
	var all sync.WaitGroup
	for i, name := range fiveNodes {
		all.Go(func() {
			r := rand.New(rand.NewPCG(seed, uint64(i)))
			for end := time.Now().Add(lasts); time.Now().Before(end); {
				set(name, true)
				time.Sleep(time.Duration(120+r.IntN(360)) * ms)
				set(name, false)
				time.Sleep(time.Duration(40+r.IntN(120)) * ms)
			}
		})
	}
	all.Wait()
}

func withAndWithoutDisks(t *testing.T, test func(t *testing.T, disks bool)) {
	for _, disks := range []bool{true, false} {
		t.Run(fmt.Sprint("disks=", disks), func(t *testing.T) { synctest.Test(t, func(t *testing.T) { test(t, disks) }) })
	}
}

func (l *lives) eachKey(do func(key string) error) {
	var all sync.WaitGroup
	for i := range quotaKeys {
		all.Go(func() {
			if err := do(fmt.Sprint("k", i)); err != nil {
				l.t.Error(err)
			}
		})
	}
	all.Wait()
}
