package lossguard

import (
	"bytes"
	"context"
	"errors"
	"maps"
	"slices"
	"time"

	"github.com/drossel-dev/drossel/bucket"
	"github.com/drossel-dev/drossel/bucket/policy"
	"github.com/drossel-dev/drossel/node/internal/cluster"
	"github.com/drossel-dev/drossel/node/internal/engine/rules"
	"github.com/drossel-dev/drossel/transport/peer/protocol"
)

// scanTimeout bounds an owner's scan for probesCall.
const scanTimeout = 10 * time.Second

// probesCall returns those of the probes that match a bucket, followed by one with Scanned.
var probesCall = cluster.Call[[]probe, []probe]{
	Method: cluster.FindBuckets, Slow: true, OwnersOnly: true, Timeout: scanTimeout,
}

var errMissed = errors.New("some keys are moving between nodes, or their node is slow or of an older version")

// A probe matches the buckets of the limit with Tag. At most one further criterion is set.
type probe struct {
	Tag uint64 `json:"tag"`
	// Used requires usage.
	Used bool `json:"used,omitempty"`
	// Count and Burst require these amounts, unless both are 0.
	Count int64 `json:"count,omitempty"`
	Burst int64 `json:"burst,omitempty"`
	// Scanned has a byte for each partition, which is '1' if the node had that partition throughout its scan.
	Scanned string `json:"scanned,omitempty"`
}

func anyBucket(p *policy.Policy, l *policy.Limit) probe { return probe{Tag: rules.LimitTag(p, l)} }

func usedBucket(p *policy.Policy, l *policy.Limit) probe {
	return probe{Tag: rules.LimitTag(p, l), Used: true}
}

func bucketWithAmounts(p *policy.Policy, l *policy.Limit) probe {
	return probe{Tag: rules.LimitTag(p, l), Count: l.Count, Burst: l.Burst}
}

// activeBan matches the limit under which package rules stores the bans of p.
func activeBan(p *policy.Policy) probe { return usedBucket(p, &policy.Limit{Name: "enforced ban"}) }

// findBuckets returns the probes of the policies that match at any owner. After an error, some may be missing.
func (g *Guard) findBuckets(ctx context.Context, policies []*policy.Policy) (map[probe]bool, error) {
	wanted := map[probe]bool{}
	for _, p := range policies {
		wanted[activeBan(p)] = true
		for _, l := range limitsOf(p) {
			wanted[anyBucket(p, l)] = true
			wanted[usedBucket(p, l)] = true
		}
		for _, plan := range p.Tiers {
			for i := range plan.Limits {
				wanted[bucketWithAmounts(p, &plan.Limits[i])] = true
			}
		}
	}
	replies, errs := probesCall.Gather(ctx, g.cl, slices.Collect(maps.Keys(wanted)))
	found, scanned := map[probe]bool{}, map[int]bool{}
	for _, matching := range replies {
		for _, p := range matching {
			found[p] = true
			for part, mark := range p.Scanned {
				if mark == '1' {
					scanned[part] = true
				}
			}
		}
	}
	if len(errs) == 0 && len(scanned) < g.cl.Partitions {
		return found, errMissed
	}
	return found, errors.Join(slices.Collect(maps.Values(errs))...)
}

// serveProbes answers probesCall. It includes inactive limits, because a key's first check after an edit
// deactivates the limits that it has lost.
func (g *Guard) serveProbes(_ protocol.Hello, probes []probe) (matching []probe, err error) {
	open := map[uint64][]probe{} // by tag
	for _, p := range probes {
		open[p.Tag] = append(open[p.Tag], p)
	}
	visit := func(_ bucket.ID, l *bucket.Limit, left int64) {
		for i, p := range slices.Backward(open[l.Tag]) {
			if p.matches(l, left) {
				matching = append(matching, p)
				open[l.Tag] = slices.Delete(open[l.Tag], i, i+1)
			}
		}
	}
	began, scanned := time.Now(), bytes.Repeat([]byte{'0'}, g.cl.Partitions)
	for part := 0; part < g.cl.Partitions && time.Since(began) < scanTimeout; part++ {
		hadPartition := g.holds(part)
		g.owned.Balances(part, g.cl.Now(), visit)
		g.owned.InactiveLevels(part, g.cl.Now(), visit)
		if hadPartition && g.holds(part) {
			scanned[part] = '1'
		}
	}
	return append(matching, probe{Scanned: string(scanned)}), nil
}

// holds reports whether this node decides a partition. One that is moving is closed, and seems empty.
func (g *Guard) holds(part int) bool {
	_, _, err := g.owned.EntryOf(part, bucket.ID{})
	return err == nil && g.cl.MayDecide(part, g.cl.Now())
}

func (p probe) matches(l *bucket.Limit, left int64) bool {
	if p.Count != 0 || p.Burst != 0 {
		return l.Count == p.Count && l.Burst == p.Burst
	}
	return !p.Used || left < l.Capacity()
}
