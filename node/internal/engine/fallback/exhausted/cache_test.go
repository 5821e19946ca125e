package exhausted

import (
	"testing"
	"time"

	"github.com/drossel-dev/drossel/bucket"
)

var key = bucket.ID{Hi: 1, Lo: 2}

// Three nodes that are flooded admit together what the limit has gained since the denial.
func TestPartsAddUpToTheLevel(t *testing.T) {
	const s = time.Second
	rate := bucket.Limit{Count: 10, Per: s, Burst: 100}
	window := bucket.Limit{Algorithm: bucket.FixedWindow, Count: 100, Per: time.Minute, Burst: 100}
	sliding := window
	sliding.Algorithm = bucket.SlidingWindow
	for name, tt := range map[string]struct {
		limit  bucket.Limit
		denial bucket.Decision
		want   int // in 20.05 s
	}{
		"empty bucket":   {rate, bucket.Decision{RetryAfter: s / 10, ResetAfter: 10 * s}, 200},
		"a large cost":   {rate, bucket.Decision{Remaining: 40, RetryAfter: s, ResetAfter: 6 * s}, 240},
		"debt":           {rate, bucket.Decision{RetryAfter: 15*s + s/10, ResetAfter: 25 * s}, 50},
		"fixed window":   {window, bucket.Decision{Remaining: 7, RetryAfter: 30 * s, ResetAfter: 30 * s}, 7},
		"sliding window": {sliding, bucket.Decision{RetryAfter: 10 * s, ResetAfter: 60 * s}, 20},
	} {
		admitted := 0
		for rank := range 3 {
			c := new(Cache)
			c.Observe(key, &tt.limit, tt.denial, 0)
			for now := time.Duration(0); now <= 20*s+s/20; now += s / 100 {
				d, known := c.Take(key, Request{Limit: &tt.limit, Cost: 1, Nodes: 3, Rank: rank}, bucket.Instant(now))
				if !known || d.Never() {
					t.Fatalf("%s after %v: %+v, known %v", name, now, d, known)
				}
				if d.Allowed {
					admitted++
				}
			}
		}
		if admitted != tt.want {
			t.Errorf("%s: %d admitted, want %d", name, admitted, tt.want)
		}
	}
}

func TestLevelStopsDenying(t *testing.T) {
	limit := bucket.Limit{Algorithm: bucket.FixedWindow, Count: 100, Per: time.Hour, Burst: 100, Tag: 1}
	other := limit
	other.Tag = 2
	for name, tt := range map[string]struct {
		change       func(*Cache)
		asked        *bucket.Limit
		reset, after time.Duration
	}{
		"another limit of the key": {asked: &other, reset: time.Hour},
		"the window has ended":     {asked: &limit, reset: time.Minute, after: time.Minute},
		"the denial is old":        {asked: &limit, reset: time.Hour, after: 11 * time.Minute},
		"tokens are returned":      {asked: &limit, reset: time.Hour, change: func(c *Cache) { c.Return(key, &limit, 1) }},
		"the owner admits again": {asked: &limit, reset: time.Hour, change: func(c *Cache) {
			c.Observe(key, &limit, bucket.Decision{Allowed: true, Remaining: 5, ResetAfter: time.Hour}, 0)
		}},
	} {
		c := new(Cache)
		denies := func(l *bucket.Limit, after time.Duration) bool {
			d, known := c.Take(key, Request{Limit: l, Cost: 1, Nodes: 1}, bucket.Instant(after))
			return known && !d.Allowed
		}
		c.Observe(key, &limit, bucket.Decision{RetryAfter: tt.reset, ResetAfter: tt.reset}, 0)
		if !denies(&limit, 0) {
			t.Fatalf("%s: admitted just after the denial", name)
		}
		if tt.change != nil {
			tt.change(c)
		}
		if denies(tt.asked, tt.after) {
			t.Errorf("%s: still denied", name)
		}
	}
}
