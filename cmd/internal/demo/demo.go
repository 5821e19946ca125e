package demo

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/drossel-dev/drossel/bucket"
	"github.com/drossel-dev/drossel/bucket/policy"
	"github.com/drossel-dev/drossel/node"
)

// ErrDuration is wrapped by Run's error if the duration is too short.
var ErrDuration = errors.New("duration")

// Options configure a run.
type Options struct {
	// Duration is how long the load lasts, at least a second.
	Duration time.Duration
	// Progress is called a few times a second, if set.
	Progress func(Progress)
}

// Progress is a snapshot of a running demo.
type Progress struct {
	Elapsed          time.Duration
	Checks, Admitted int64
	Nodes            int
}

// Limit is the limit of each ordinary key. It is low compared with the load, so it is hit
// constantly. Its burst is large compared with its rate, so admitting a burst twice would be
// noticed.
var Limit = bucket.Limit{Count: 50, Per: time.Second, Burst: 100}

// HotLimit is the limit of the hot key, which is checked on all nodes far more often than it
// admits.
var HotLimit = bucket.Limit{Count: 1000, Per: time.Second, Burst: 1000}

// Keys is the number of ordinary keys.
const Keys = 200

const (
	nodes      = 3
	policyName = "demo"
	hotPolicy  = "hot"
	settleTime = time.Minute
	// partitions is below the default, because three nodes and their callers share one machine.
	partitions = 251
	// settlePlacement shortens the delay before partitions move to a new node, so that the demo
	// starts quickly.
	settlePlacement = 100 * time.Millisecond
)

// Run runs the demo until it completes or ctx is done.
func Run(ctx context.Context, opt Options) (*Report, error) {
	if opt.Duration < time.Second {
		return nil, fmt.Errorf("%w of %v, want at least 1s", ErrDuration, opt.Duration)
	}
	c, err := startCluster(ctx)
	if err != nil {
		return nil, err
	}
	defer c.close()
	owners, initialFailures := c.owners(), c.falseFailures()
	l := newLoad(c)
	l.start(ctx, opt.Duration)
	watch(ctx, l, opt, l.startedAt.Add(opt.Duration/2))
	crash, err := c.kill(ctx, owners, l.startedAt)
	if err != nil {
		return nil, err
	}
	watch(ctx, l, opt, l.end.Add(-leaseSnapshotLead))
	leases := (*c.running.Load())[0].Leases(ctx)
	watch(ctx, l, opt, l.end)
	l.wait()
	if ctx.Err() != nil {
		return nil, ctx.Err()
	}
	crash.falseFailures = c.falseFailures() - initialFailures
	return l.report(crash, leases), nil
}

// leaseSnapshotLead is how long before the end the leases are listed. Listing them takes a little
// less.
const leaseSnapshotLead = 400 * time.Millisecond

// watch reports progress until the given time.
func watch(ctx context.Context, l *load, opt Options, until time.Time) {
	end := time.NewTimer(time.Until(until))
	defer end.Stop()
	ticks := time.NewTicker(200 * time.Millisecond)
	defer ticks.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-end.C:
			return
		case <-ticks.C:
			if opt.Progress != nil {
				opt.Progress(l.progress())
			}
		}
	}
}

// A cluster holds the demo's nodes. Callers use only the running ones.
type cluster struct {
	all     []*node.Node
	running atomic.Pointer[[]*node.Node]
}

func startCluster(ctx context.Context) (*cluster, error) {
	set, err := policy.NewSet(
		policy.Policy{Name: policyName, Key: []string{"user"}, Limits: []policy.Limit{{Limit: Limit}}},
		policy.Policy{Name: hotPolicy, Limits: []policy.Limit{{Limit: HotLimit}}},
	)
	if err != nil {
		return nil, err
	}
	c := new(cluster)
	for i := range nodes {
		name := fmt.Sprintf("n%d", i+1)
		cfg := node.Config{Name: name, Gossip: "127.0.0.1:0", Policies: set, Settle: settlePlacement}
		cfg.Ring.Partitions = partitions
		if i > 0 {
			cfg.Join = []string{c.all[0].GossipAddr()}
		}
		n, err := node.New(cfg)
		if err == nil {
			err = n.Start(ctx)
		}
		if err != nil {
			c.close()
			return nil, err
		}
		c.all = append(c.all, n)
	}
	c.running.Store(&c.all)
	if err := c.waitFor(ctx, "the nodes to share all partitions", c.settled); err != nil {
		c.close()
		return nil, err
	}
	return c, nil
}

// waitFor polls cond until it holds, for at most settleTime.
func (c *cluster) waitFor(ctx context.Context, what string, cond func() bool) error {
	ctx, cancel := context.WithTimeout(ctx, settleTime)
	defer cancel()
	ticks := time.NewTicker(5 * time.Millisecond)
	defer ticks.Stop()
	for !cond() {
		select {
		case <-ctx.Done():
			return fmt.Errorf("waited %v for %s: %w", settleTime, what, ctx.Err())
		case <-ticks.C:
		}
	}
	return nil
}

// settled reports whether all nodes are connected, and every partition is at its intended owner and
// replicated.
func (c *cluster) settled() bool {
	if !c.allOwned() {
		return false
	}
	for _, n := range c.all {
		if s := n.Stats(); s.LinksUp != nodes-1 || s.Ownership.Open == 0 || s.Ownership.Uncopied > 0 {
			return false
		}
	}
	for _, p := range c.all[0].Partitions() {
		if p.Owner != p.Placed {
			return false
		}
	}
	return true
}

// allOwned reports whether every partition is owned by a running node.
func (c *cluster) allOwned() bool {
	open, all := 0, 0
	for _, n := range *c.running.Load() {
		s := n.Stats()
		open, all = open+s.Ownership.Open, s.Partitions
	}
	return open == all
}

// owners finds the owner of each key with checks that consume nothing.
func (c *cluster) owners() (owners [Keys + 1]string) {
	for k := range owners {
		req := request(k)
		req.CheckOnly = true
		d, err := c.all[0].Check(context.Background(), req)
		if err == nil && !d.Degraded {
			owners[k] = d.Node
		}
	}
	return owners
}

// leaseMessages returns the number of lease requests that the nodes have sent to owners.
func (c *cluster) leaseMessages() (n uint64) {
	for _, node := range c.all {
		n += node.Stats().LeaseRequestsSent
	}
	return n
}

func (c *cluster) close() {
	for _, n := range c.all {
		n.Close()
	}
}
