package sim

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/drossel-dev/drossel/bucket"
	"github.com/drossel-dev/drossel/bucket/policy"
	"github.com/drossel-dev/drossel/bucket/redis"
	"github.com/drossel-dev/drossel/node"
	"github.com/drossel-dev/drossel/test/machine"
)

// A cachedAnswer is a way to decide without asking the owner: a row of TestChangesReachCachedAnswers.
type cachedAnswer struct {
	name   string
	policy string           // its fields beside the key
	admits bool             // otherwise the key is exhausted first
	by     policy.DecidedBy // if set, it shows that the cache is in use
	gap    time.Duration    // between checks; 2 ms by default

	guest, client, apiKey, inline bool
	// outage makes the owner and Redis unreachable after the change, so that the fallback decides.
	outage bool
	// only lists the changes that apply, if not all do. lags lists those that may take a second.
	only, lags []string
}

var cachedAnswers = []cachedAnswer{
	{name: "lease", policy: ample + ", pausable: true", admits: true, by: policy.Lease},
	{name: "lease of a guest", policy: ample + ", pausable: true", admits: true, by: policy.Lease, guest: true},
	{name: "allowance", policy: ample + ", pausable: true", admits: true, by: policy.Lease, gap: 35 * ms},
	{name: "allowance of an inline limit", policy: ample, admits: true, by: policy.Lease, gap: 35 * ms, inline: true,
		only: []string{"pause"}},
	{name: "lease of a client", policy: ample, admits: true, by: policy.Lease, client: true,
		only: []string{"lower"}, lags: []string{"lower"}},
	{name: "sampled admission", policy: ample + ", sample: 10%", admits: true, by: policy.Sample,
		only: []string{"lower", "suspend"}, lags: []string{"lower"}},
	{name: "prefetched from Redis", policy: ample + ", consistency: strict, on_unreachable: local, strict: {prefetch: 50}", admits: true,
		only: []string{"suspend"}},
	{name: "API key", policy: ample + ", pausable: true", admits: true, apiKey: true},
	{name: "API key in an outage", policy: ample + ", consistency: direct", admits: true, apiKey: true, outage: true,
		only: []string{"revoke", "suspend", "revoke here", "suspend here"}},
	{name: "full share", policy: ample + ", pausable: true, consistency: direct", admits: true, outage: true,
		only: []string{"pause"}},

	{name: "deny lease", policy: scarce, by: policy.DenyLease},
	{name: "deny lease of a guest", policy: scarce, by: policy.DenyLease, guest: true},
	{name: "deny lease of a client", policy: scarce, by: policy.DenyLease, client: true,
		lags: []string{"reset", "forget-key", "refund", "settle", "cancel"}},
	{name: "flood", policy: "limits: [{rate: 300/d, algorithm: sliding_window}]", by: policy.DenyLease},
	{name: "sampled denial", policy: scarce + ", sample: 10%", by: policy.Sample},
	{name: "refusal of a queue", policy: scarce + ", max_wait: 1s"},
	{name: "ban", policy: scarce + ", block_for: 1h", only: []string{"reset", "forget-key"}},
	{name: "denial of Redis", policy: scarce + ", consistency: strict, on_unreachable: local", only: returning},
	{name: "exhausted share", policy: scarce, outage: true, only: returning},
	{name: "exhausted share, direct", policy: scarce + ", consistency: direct", outage: true, only: returning},
	{name: "exhausted share, strict", policy: scarce + ", consistency: strict, on_unreachable: local", outage: true, only: returning},
}

const (
	ample  = "limits: [{rate: 1M/d}]"
	scarce = "limits: [{rate: 300/d}]"
)

// returning lists the changes that return tokens.
var returning = []string{"reset", "forget-key", "refund", "settle", "cancel"}

// A keyChange is a column of TestChangesReachCachedAnswers.
type keyChange struct {
	name   string
	admits bool // afterwards
	lags   bool // it may take a second, whatever the cache
	apiKey bool // it needs one
	apply  func(context.Context, *cachedKey) error
}

var keyChanges = []keyChange{
	{name: "reset", admits: true, apply: func(ctx context.Context, k *cachedKey) error {
		_, err := k.other.Reset(ctx, policy.ResetRequest{Policy: "api", Key: k.user})
		return err
	}},
	{name: "forget-key", admits: true, apply: func(ctx context.Context, k *cachedKey) error {
		_, err := k.other.ForgetKey(ctx, node.KeyToForget{Policy: "api", Parts: []string{k.user}})
		return err
	}},
	{name: "refund", admits: true, apply: func(ctx context.Context, k *cachedKey) error {
		req := k.request(100)
		req.Refund = true
		_, err := k.asked.Check(ctx, req)
		return err
	}},
	{name: "settle", admits: true, apply: func(ctx context.Context, k *cachedKey) error {
		_, err := k.asked.Settle(ctx, k.reservation, map[string]int64{policy.Requests: 10})
		return err
	}},
	{name: "cancel", admits: true, apply: func(ctx context.Context, k *cachedKey) error {
		return k.asked.Cancel(ctx, k.reservation)
	}},
	{name: "unlimited", admits: true, lags: true, apply: overriding(`{"unlimited": true}`)},
	{name: "raise", admits: true, lags: true, apply: overriding(`{"limits": [{"rate": "900/d"}]}`)},
	{name: "lower", apply: overriding(`{"limits": [{"rate": "1/d"}]}`)},
	{name: "pause", apply: func(ctx context.Context, k *cachedKey) error {
		_, err := k.other.Pause(ctx, policy.Request{Policy: k.request(1).Policy, Key: k.user, Limit: k.request(1).Limit}, time.Minute)
		return err
	}},
	{name: "suspend", lags: true, apply: func(ctx context.Context, k *cachedKey) error {
		return k.other.Customers().Change(ctx, policy.CustomerChange{ID: k.user, Suspended: new(true)})[0].Err
	}},
	{name: "revoke", lags: true, apiKey: true, apply: func(ctx context.Context, k *cachedKey) error {
		return k.other.SetAPIKeys(ctx, []policy.APIKey{{Hash: policy.HashKey(k.secret)}})[0].Err
	}},
	{name: "suspend here", apiKey: true, apply: func(ctx context.Context, k *cachedKey) error {
		return k.asked.Customers().Change(ctx, policy.CustomerChange{ID: k.user, Suspended: new(true)})[0].Err
	}},
	{name: "revoke here", apiKey: true, apply: func(ctx context.Context, k *cachedKey) error {
		return k.asked.SetAPIKeys(ctx, []policy.APIKey{{Hash: policy.HashKey(k.secret)}})[0].Err
	}},
}

func overriding(text string) func(context.Context, *cachedKey) error {
	return func(ctx context.Context, k *cachedKey) error {
		return k.other.SetLimits(ctx, []policy.KeyLimits{{Policy: "api", Key: k.user, Text: text}})[0].Err
	}
}

// TestChangesReachCachedAnswers crosses each way to decide without the owner with each change of a key. The
// first check after the change must see it, unless a delay is documented. A new feature adds a row or a column.
func TestChangesReachCachedAnswers(t *testing.T) {
	machine.Sweep(t)
	machine.SkipRace(t)
	for _, row := range cachedAnswers {
		t.Run(row.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := newCachingFleet(t, row)
				for _, change := range keyChanges {
					switch {
					case change.admits == row.admits:
					case change.apiKey && !row.apiKey:
					case row.only == nil || slices.Contains(row.only, change.name):
						c.verify(change)
					}
				}
				if row.outage { // without a change, the fallback continues as before
					c.verify(keyChange{name: "nothing", admits: row.admits})
				}
			})
		})
	}
}

// A cachingFleet is the cluster of one row. Checks go to asked, and operators use other.
type cachingFleet struct {
	*fleet
	row          cachedAnswer
	asked, other *member
	redis        *failingStore
	ask          func(context.Context, policy.Request) (policy.Decision, error)
}

type failingStore struct {
	*node.MemoryStore
	down atomic.Bool
}

func (s *failingStore) Ask(ctx context.Context, a *redis.Ask) (redis.Reply, error) {
	if s.down.Load() {
		return redis.Reply{}, redis.ErrNotDone
	}
	time.Sleep(ms)
	return s.MemoryStore.Ask(ctx, a)
}

func newCachingFleet(t *testing.T, row cachedAnswer) *cachingFleet {
	text := "version: 1\npolicies: {api: {key: [user], " + row.policy + "}}\n"
	if row.admits && !row.client {
		text += "customers: {attribute: user}\n"
	}
	if row.apiKey {
		text += "api_keys: {}"
	}
	set, err := policy.Parse("test.yaml", []byte(text))
	if err != nil {
		t.Fatal(err)
	}
	c := &cachingFleet{row: row, redis: &failingStore{MemoryStore: node.NewMemoryStore(nil)}}
	c.fleet = newFleet(t, 1, nil, func(cfg *node.Config) {
		cfg.Policies = set
		cfg.Strict = c.redis
		cfg.Deadline = 0
		cfg.Ring.Partitions = 13
		if row.guest {
			cfg.MaxOwners = 3
			cfg.Store = nil
		}
	})
	c.asked = c.start("a")
	c.other = c.start("b")
	c.start("c")
	c.settle()
	if row.guest {
		c.start("d")
		time.Sleep(10 * time.Second)
		for _, m := range c.living() {
			if m.Status().State == "guest" {
				c.asked = m
			} else {
				c.other = m
			}
		}
		if c.asked.Status().State != "guest" {
			t.Fatal("there is no guest")
		}
	}
	c.ask = c.asked.Check
	if row.client {
		c.ask = c.dial(new(outsider), "a").Check
	}
	return c
}

// A cachedKey is the key of one cell.
type cachedKey struct {
	*cachingFleet
	user, secret, reservation string
}

func (k *cachedKey) request(cost int64) policy.Request {
	req := policy.Request{Policy: "api", Attributes: map[string]string{"user": k.user}, Cost: cost}
	if k.row.inline {
		req.Policy = "jobs" // a policy of its name would replace it
		req.Key = k.user
		req.Limit = &bucket.Limit{Count: 1e6, Per: 24 * time.Hour, Burst: 1e6}
	}
	if k.secret != "" {
		req.Attributes = map[string]string{"api_key": k.secret}
	}
	return req
}

func (k *cachedKey) decide(req policy.Request) policy.Decision {
	d, err := k.ask(k.t.Context(), req)
	if err != nil {
		k.t.Fatalf("%s: %v", k.user, err)
	}
	return d
}

// newKey returns a key of another node than asked, whose answer is cached there.
func (c *cachingFleet) newKey(prefix string) *cachedKey {
	ctx := c.t.Context()
	k := &cachedKey{cachingFleet: c}
	for i, owner := 0, c.asked.name; owner == c.asked.name; i++ {
		k.user = fmt.Sprint(prefix, i)
		d, err := c.other.Check(ctx, policy.Request{Policy: k.request(1).Policy, Key: k.user, Limit: k.request(1).Limit, CheckOnly: true})
		if err != nil {
			c.t.Fatal(err)
		}
		owner = d.Node
	}
	if c.row.apiKey {
		k.secret, _ = c.other.Customers().GenerateKey(ctx, policy.APIKey{User: k.user})
	}
	if !c.row.admits {
		r, err := c.asked.Reserve(ctx, policy.ReserveRequest{Request: k.request(200), Begin: true})
		if err != nil || !r.Allowed || !k.decide(k.request(100)).Allowed {
			c.t.Fatalf("%s is not exhausted: %v, %+v", k.user, err, r)
		}
		k.reservation = r.ID
		time.Sleep(200 * ms) // a sampled admission ends
	}
	for began := time.Now(); ; time.Sleep(cmp.Or(c.row.gap, 2*ms)) {
		asked := time.Now()
		d := k.decide(k.request(1))
		isCached := time.Since(asked) == 0 && (c.row.by == policy.Unknown || d.DecidedBy == c.row.by)
		if d.Allowed != c.row.admits || time.Since(began) > 10*time.Second {
			c.t.Fatalf("%s: the answer is not cached: %+v", k.user, d)
		}
		if time.Since(began) > 650*ms && (isCached || c.row.outage) {
			return k
		}
	}
}

// verify tests one cell.
func (c *cachingFleet) verify(change keyChange) {
	k := c.newKey(change.name)
	if change.apply != nil {
		if err := change.apply(c.t.Context(), k); err != nil {
			c.t.Fatalf("%s: %v", change.name, err)
		}
	}
	if change.lags || slices.Contains(c.row.lags, change.name) {
		for changed := time.Now(); time.Since(changed) < time.Second; time.Sleep(10 * ms) {
			if !c.row.outage {
				k.decide(k.request(1))
			}
		}
	}
	if c.row.outage {
		time.Sleep(1100 * ms) // leases and repeated denials end
		heal := c.cut(c.asked.name)
		c.redis.down.Store(true)
		defer func() {
			heal()
			c.redis.down.Store(false)
			time.Sleep(2 * time.Second)
			c.settle()
		}()
	}
	d := k.decide(k.request(1))
	// The node may own the API key or the customer's record, and then needs no fallback to deny.
	skippedFallback := c.row.outage && !d.Degraded && !c.row.apiKey
	if d.Allowed != change.admits || skippedFallback {
		c.t.Errorf("after %s: %+v", change.name, d)
	}
}
