package policy

import (
	"fmt"
	"math"
	"time"

	"go.yaml.in/yaml/v3"

	"github.com/drossel-dev/drossel/bucket"
	"github.com/drossel-dev/drossel/bucket/redis"
)

// Strictness configures how Redis decides a Strict policy. The zero value makes one exact call per
// check.
type Strictness struct {
	// Shards, 2 to MaxShards, splits each limit across that many groups in Redis, which spreads a
	// hot key over a Redis cluster. A check tries one shard, and another if the first has too few
	// tokens. It never combines shards, so it can be denied although they have enough tokens in
	// total. 0 and 1 disable sharding.
	Shards int
	// Prefetch, 2 or more, is the number of tokens that a node fetches at a time. The node spends
	// them locally for at most a second, and refunds the rest. This never over-admits, but a
	// request can be denied while other nodes each hold up to Prefetch tokens. 0 disables it.
	Prefetch int64
	// WaitReplicas, 1 to MaxWaitReplicas, is the number of Redis replicas that must acknowledge a
	// charge before the check is admitted. 0 disables it.
	WaitReplicas int
	// Approximate counts windows with plain counters and the node's clock instead of a script,
	// which is several times cheaper for Redis. It never over-admits. But a denied request is
	// counted briefly, which can cause other denials, and a call with an unknown outcome can be
	// counted twice.
	Approximate bool
}

// Bounds of a Strictness.
const (
	MaxShards       = 64
	MaxWaitReplicas = 16
)

var (
	strictGrammar = grammar{name: "strict", fields: []string{"shards", "prefetch", "wait_replicas", "store"}}
	stores        = []string{"exact", "approximate"}
)

// strictness reads a policy's strict section.
func (r *reader) strictness(n *yaml.Node, where string) (s Strictness) {
	m := r.mapping(n, where, strictGrammar)
	if m == nil {
		return s
	}
	if v := m.values["store"]; v != nil {
		s.Approximate = r.enum(v, where, "store", stores) == 1
	}
	readCount := func(field string, limit int64) int64 {
		v := m.values[field]
		if v == nil || !r.expect(v, yaml.ScalarNode, where+field+": ", "a count") {
			return 0
		}
		c, err := ParseCount(v.Value)
		switch {
		case err != nil:
			r.reportNumber(v, where+field+": ", err)
		case c < 1 || c > limit:
			r.errorf(v, "%s%s: %d, want 1 to %d", where, field, c, limit)
		}
		return c
	}
	s.Shards, s.WaitReplicas = int(readCount("shards", MaxShards)), int(readCount("wait_replicas", MaxWaitReplicas))
	s.Prefetch = readCount("prefetch", bucket.MaxTokens)
	return s
}

// tooSlow reports whether 1/n of a token bucket's rate is too low for Redis.
func tooSlow(l bucket.Limit, n int) bool {
	if l.Per > math.MaxInt64/time.Duration(n) {
		return true
	}
	l.Per *= time.Duration(n)
	return redis.WhyNot(&l) != ""
}

// strictProblems describes everything that is wrong with p.Strict.
func (p *Policy) strictProblems() (problems []string) {
	report := func(format string, args ...any) { problems = append(problems, "strict: "+fmt.Sprintf(format, args...)) }
	s := &p.Strict
	if *s == (Strictness{}) {
		return nil
	}
	if some, _ := p.strictness(); !some {
		report("the policy's limits are not strict: add consistency: strict, or remove this section")
		return problems
	}
	switch {
	case s.Shards < 0 || s.Shards > MaxShards:
		report("%d shards, want 1 to %d", s.Shards, MaxShards)
	case s.Prefetch < 0:
		report("prefetch %d, want 1 or more", s.Prefetch)
	case s.WaitReplicas < 0 || s.WaitReplicas > MaxWaitReplicas:
		report("wait_replicas %d, want 1 to %d", s.WaitReplicas, MaxWaitReplicas)
	case s.Approximate && (s.Prefetch > 1 || s.WaitReplicas > 0):
		report("an approximate store supports neither prefetch nor wait_replicas: remove them")
	}
	check := func(limits []Limit) {
		for i, l := range limits {
			switch windows := l.Algorithm == bucket.FixedWindow || l.Algorithm == bucket.CalendarWindow; {
			case s.Shards > 1 && l.Algorithm == bucket.Pacer:
				report("limit %d is a pacer, and %d shards would release requests at the same time: remove shards",
					i+1, s.Shards)
			case s.Shards > 1 && l.Algorithm == bucket.FirstHitWindow:
				report("limit %d is a first_hit_window, and each shard would start its own window: remove shards", i+1)
			case s.Shards > 1 && l.Burst > 0 && l.Burst < int64(s.Shards):
				report("limit %d admits %d at once, which is less than one for each of %d shards", i+1, l.Burst, s.Shards)
			case s.Shards > 1 && l.Algorithm == bucket.TokenBucket && tooSlow(l.Limit, s.Shards):
				report("limit %d is too slow for %d shards: the rate per shard would be too low for Redis to track",
					i+1, s.Shards)
			case s.Prefetch > 1 && !windows && l.Algorithm != bucket.TokenBucket:
				report("limit %d is a %v, which depends on the time of each request: remove prefetch", i+1, l.Algorithm)
			case s.Prefetch > 1 && l.Burst > 0 && s.Prefetch > l.Burst/int64(max(1, s.Shards)):
				report("prefetch is %d, but limit %d admits only %d at once per shard",
					s.Prefetch, i+1, l.Burst/int64(max(1, s.Shards)))
			case s.Approximate && !windows:
				report("limit %d is a %v, but an approximate store supports only fixed and calendar windows: "+
					"make it a fixed_window or a quota, or remove store", i+1, l.Algorithm)
			}
		}
	}
	check(p.Limits)
	for _, group := range p.plans() {
		for _, plan := range group.plans {
			check(plan.Limits)
		}
	}
	return problems
}
