package peers

import (
	"context"
	"math"
	"time"

	"github.com/drossel-dev/drossel/transport"
)

const (
	// sweepInterval is the shortest time between two looks for checks whose deadline has passed.
	sweepInterval = time.Millisecond
	never         = time.Duration(math.MaxInt64)
)

// Run completes checks whose deadline has passed, until ctx ends. It has one timer, for the earliest deadline that there was at its last look: a timer
// for each check would cost more than the check, and so would waking this goroutine for it.
func (s *Set) Run(ctx context.Context) {
	timer := time.NewTimer(sweepInterval)
	defer timer.Stop()
	var late []*Call
	for {
		select {
		case <-ctx.Done():
			return
		case <-s.sweep:
		case <-timer.C:
			s.due.Store(int64(never))
			for _, p := range s.All() {
				late = p.expire(s.elapsed(), late[:0])
				for _, c := range late {
					c.fail(transport.Unreachable)
				}
			}
		}
		if due := time.Duration(s.due.Load()); due != never {
			// Never 0: under testing/synctest such a timer runs at once, and two at a time crash the race detector of Go 1.26.
			timer.Reset(max((due+sweepInterval-1).Truncate(sweepInterval)-s.elapsed(), 1))
		}
	}
}

// sweepBy has Run look at a time, or earlier.
func (s *Set) sweepBy(at time.Duration) {
	for due := s.due.Load(); int64(at) < due; due = s.due.Load() {
		if s.due.CompareAndSwap(due, int64(at)) {
			select {
			case s.sweep <- struct{}{}:
			default:
			}
		}
	}
}
