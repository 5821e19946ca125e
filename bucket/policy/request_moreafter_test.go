package policy

import (
	"testing"
	"time"

	"pgregory.net/rapid"

	"github.com/drossel-dev/drossel/bucket"
)

// MoreAfter agrees with the wait that the bucket demands for one token more than it holds.
func TestMoreAfter(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		l := bucket.Limit{
			Count: rapid.Int64Range(1, 1e6).Draw(t, "count"),
			Burst: rapid.Int64Range(1, 1e4).Draw(t, "burst"),
			Per:   time.Duration(rapid.Int64Range(1, 86400).Draw(t, "seconds")) * time.Second,
		}
		s := bucket.State{
			Tokens: rapid.Int64Range(-l.Burst, l.Burst-1).Draw(t, "tokens"),
			Frac:   rapid.Uint64Range(0, uint64(l.Per)-1).Draw(t, "fraction"),
		}
		level := s.Look(&l, 0, 0)
		d := Decision{Refills: true, Limit: l.Burst, Window: l.Window(), Remaining: level.Remaining, ResetAfter: level.ResetAfter}
		want := s.Look(&l, 0, level.Remaining+1).RetryAfter
		if got := d.MoreAfter(); (got - want).Abs() > 1 {
			t.Fatalf("got %v, want %v", got, want)
		}
	})
}
