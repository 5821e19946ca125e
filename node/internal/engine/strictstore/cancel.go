package strictstore

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"github.com/drossel-dev/drossel/bucket"
	"github.com/drossel-dev/drossel/bucket/redis"
)

const (
	maxCancellations = 1 << 16
	// cancelFor is how long a cancellation is retried.
	cancelFor = bucket.Instant(15 * time.Minute)
)

// cancellations holds the unanswered takes that must not count. The zero value is ready for use.
type cancellations struct {
	pending atomic.Int64 // queued or in flight

	mu    sync.Mutex
	queue []cancellation
}

type cancellation struct {
	*Unanswered
	due bucket.Instant
}

func (cs *cancellations) add(c cancellation) {
	cs.mu.Lock()
	defer cs.mu.Unlock()
	cs.queue = append(cs.queue, c)
}

func (cs *cancellations) takeAll() []cancellation {
	cs.mu.Lock()
	defer cs.mu.Unlock()
	all := cs.queue
	cs.queue = nil
	return all
}

// Drop cancels an unanswered request that was not admitted. The store refunds it if it has applied it, and
// otherwise never will apply it. Drop does not block, and ignores nil.
func (lim *Limiter) Drop(u *Unanswered) {
	if u != nil && u.number != 0 {
		lim.cancelAfter(u, 0)
	}
}

func (lim *Limiter) cancelAfter(u *Unanswered, delay time.Duration) {
	// Approximate counters do not know which requests they have counted.
	if u.limits.strictness.Approximate || lim.cancellations.pending.Load() >= maxCancellations {
		lim.lost.Add(1)
		lim.Keep(u)
		return
	}
	lim.cancellations.pending.Add(1)
	lim.cancellations.add(cancellation{u, lim.clock.Now() + bucket.Instant(delay)})
	lim.cancelWake.Send()
}

// cancelAll makes one attempt for each cancellation that is due.
func (lim *Limiter) cancelAll(ctx context.Context) {
	all := lim.cancellations.takeAll()
	var wg sync.WaitGroup
	for worker := range min(chargeWorkers, len(all)) {
		wg.Go(func() {
			for i := worker; i < len(all) && ctx.Err() == nil; i += chargeWorkers {
				if lim.clock.Now() < all[i].due || !lim.cancel(ctx, all[i].Unanswered) {
					lim.cancellations.add(all[i])
				}
			}
		})
	}
	wg.Wait()
}

// cancel reports false if it has to be retried.
func (lim *Limiter) cancel(ctx context.Context, u *Unanswered) bool {
	ctx, stop := context.WithTimeout(ctx, lim.timeout(requestTimeout))
	defer stop()
	id := u.shard.id
	age := lim.clock.Now() - u.sent
	_, err := lim.store.Ask(ctx, &redis.Ask{
		Do: redis.Cancel, Policy: u.limits.policy, ID: id, Limits: u.shard.limits, Costs: u.costs,
		Op: lim.requests.retry(id, u.number), Ago: time.Duration(age),
	})
	switch {
	case err == nil:
		lim.denials.drop(id)
	case age < cancelFor:
		return false
	default:
		lim.lost.Add(1)
	}
	lim.requests.end(id, u.number)
	lim.cancellations.pending.Add(-1)
	return true
}

// Lost returns how many unanswered requests may count although they should not.
func (lim *Limiter) Lost() uint64 { return lim.lost.Load() }
