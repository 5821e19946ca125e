package sim

import (
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/drossel-dev/drossel/test/machine"
)

// TestLargeWindowInACluster: nodes leave and come back while a key of a sliding window of 2,000/s is asked for evenly. No second has more than
// the limit. Of what comes at nine tenths of it nearly all is admitted, and of three times as much nine tenths or more.
func TestLargeWindowInACluster(t *testing.T) {
	machine.Sweep(t)
	for _, offered := range []int64{1800, 6000} {
		synctest.Test(t, func(t *testing.T) {
			const seconds, checks = 20, 100 // a second
			l := newLives(t, 1)
			l.begin("n1", "n2", "n3")
			var admitted []int64 // by check
			all, asked := int64(0), time.Now()
			var moves sync.WaitGroup
			defer moves.Wait()
			for i := range seconds * checks {
				switch i {
				case 5 * checks:
					moves.Go(func() { l.leave("n2") })
				case 10 * checks:
					moves.Go(func() { l.start("n2") })
				case 15 * checks:
					moves.Go(func() { l.leave("n1") })
				}
				time.Sleep(time.Until(asked.Add(time.Duration(i) * time.Second / checks)))
				cost := offered / checks
				if d := l.ask("n3", "window", "k", cost); d.Degraded {
					t.Fatalf("check %d: %+v", i, d)
				} else if !d.Allowed {
					cost = 0
				}
				admitted = append(admitted, cost)
				all += cost
			}
			for i := range admitted[checks:] {
				sum := int64(0)
				for _, n := range admitted[i : i+checks] {
					sum += n
				}
				if sum > 2000 {
					t.Fatalf("%d admitted within a second of a limit of 2,000", sum)
				}
			}
			if all < seconds*1750 {
				t.Errorf("%d admitted in %d s, of %d in each", all, seconds, offered)
			}
		})
	}
}
