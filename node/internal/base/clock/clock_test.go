package clock

import (
	"testing"
	"time"

	"github.com/drossel-dev/drossel/bucket"
)

// Buckets refill while the machine is suspended, although the monotonic clock stands still.
func TestBucketsRefillDuringSuspension(t *testing.T) {
	c := New()
	l := bucket.Limit{Count: 5, Per: time.Hour, Burst: 5}
	s := bucket.Full(&l, c.Now())
	s.Take(&l, c.Now(), 5)
	if s.Take(&l, c.Now(), 1).Allowed {
		t.Fatal("a sixth of five")
	}
	c.suspendedTime = func() (time.Duration, bool) { return c.before + 10*time.Hour, true }
	c.WatchSleep()
	if d := s.Take(&l, c.Now(), 1); !d.Allowed || d.Remaining != 4 {
		t.Fatalf("after ten hours asleep: %+v", d)
	}
	for _, reading := range []func() (time.Duration, bool){ // readings that can't be take nothing back
		func() (time.Duration, bool) { return 0, true }, func() (time.Duration, bool) { return 0, false },
	} {
		c.suspendedTime = reading
		c.WatchSleep()
		if got := time.Duration(c.slept.Load()); got != 10*time.Hour {
			t.Fatalf("asleep for %v, want 10h", got)
		}
	}
	if slept, ok := suspendedTime(); ok && slept < 0 {
		t.Fatalf("the machine slept %v", slept)
	}
}
