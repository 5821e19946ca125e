package bench

import (
	"context"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/drossel-dev/drossel/bucket/policy"
)

// BenchmarkAllow times Node.Allow beside Node.Check and the other libraries, in one goroutine.
func BenchmarkAllow(b *testing.B) {
	for _, keys := range []int{1, 100_000} {
		b.Run(fmt.Sprintf("keys=%d", keys), func(b *testing.B) {
			ctx, forAllow, forCheck := context.Background(), newAlone(b).node, newAlone(b).node
			l := &locals{makeKeys(0, keys), slices.Concat([]limiter{
				{"allow", func(key string) bool {
					ok, err := forAllow.Allow(ctx, policyName, key)
					return err == nil && ok
				}},
				{"check", func(key string) bool {
					d, err := forCheck.Check(ctx, policy.Request{Policy: policyName, Key: key})
					return err == nil && d.Allowed
				}},
			}, otherLimiters(b))}
			l.warmUp(b)
			var systems []timed
			for _, s := range l.systems {
				orders := []order{newOrder(0)}
				systems = append(systems, timed{s.name, func() (float64, error) { return l.turn(b, s, orders, 50*time.Millisecond), nil }})
			}
			times := alternate(b, systems)
			work, fastest := "`Allow`, "+keyCounts[keys], fastestOf(times, 2)
			b.ReportMetric(median(record(work, "`Check`", " ns", false, times[0], times[1])), "check/allow")
			b.ReportMetric(median(record(work, systems[fastest].name, " ns", false, times[0], times[fastest])), "fastest/allow")
		})
	}
}
