package leasecache

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/drossel-dev/drossel/bucket/lease"
)

// TestMoveBurnsNothing moves a partition while this node has a lease. The partition is closed for a
// while, and the route may change before, during or after the return.
func TestMoveBurnsNothing(t *testing.T) {
	const burst, checks = 100_000, 1000
	toPeer := func(w *world) { w.now.Store(1) }
	toHere := func(w *world) { w.here.Store(true) }
	release := func(w *world) { w.Release(w.key.ID) }
	for name, steps := range map[string][]func(*world){
		"the holder becomes the owner":          {toHere},
		"it returns, then becomes the owner":    {release, toHere},
		"it returns, then the route changes":    {release, toPeer},
		"the route changes, then it returns":    {toPeer, release},
		"the key passes on before it is opened": {toHere, toPeer},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w := newWorld(t, burst)
				w.warm(t)
				table := w.owners[0].table
				table.Close(0)
				for _, step := range steps {
					w.here.Store(false)
					step(w)
					time.Sleep(50 * time.Millisecond)
				}
				table.Open(0, 2)
				time.Sleep(3 * lease.TTL)
				if left := w.left(t); left != burst-checks || w.Len() != 0 {
					t.Errorf("after %d checks, %d of %d tokens and %d entries are left", checks, left, burst, w.Len())
				}
			})
		})
	}
}

// TestNewOwnerRecoversLostGrant loses the last answer of the previous owner.
func TestNewOwnerRecoversLostGrant(t *testing.T) {
	const burst = 100_000
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, burst)
		w.warm(t)
		previous := w.owners[0]
		previous.silent.Store(true)
		checks := int64(1000)
		for before := previous.requests.Load(); previous.requests.Load() == before; checks++ {
			w.check(t)
			time.Sleep(time.Millisecond)
		}
		w.here.Store(true)
		time.Sleep(3 * lease.TTL)
		if left := w.left(t); left != burst-checks {
			t.Errorf("after %d checks, %d of %d tokens are left", checks, left, burst)
		}
	})
}
