package llm

import (
	"context"
	"sync"
	"time"
)

// A callSet tracks the calls that are not settled yet. The zero value is empty.
type callSet struct {
	mu    sync.Mutex
	calls map[*call]struct{}
	empty chan struct{} // closed when the set becomes empty; nil if nobody is waiting
}

func (u *callSet) add(c *call) {
	u.mu.Lock()
	defer u.mu.Unlock()
	if u.calls == nil {
		u.calls = make(map[*call]struct{})
	}
	u.calls[c] = struct{}{}
}

func (u *callSet) remove(c *call) {
	u.mu.Lock()
	defer u.mu.Unlock()
	delete(u.calls, c)
	if len(u.calls) == 0 && u.empty != nil {
		close(u.empty)
		u.empty = nil
	}
}

// wait blocks until the set is empty. If ctx ends first, it cancels the remaining calls, so that
// they are settled with their usage so far.
func (u *callSet) wait(ctx context.Context) error {
	empty, _ := u.snapshot()
	select {
	case <-empty:
		return nil
	case <-ctx.Done():
	}
	empty, calls := u.snapshot()
	for _, c := range calls {
		c.abort(nil)
	}
	select {
	case <-empty:
	case <-time.After(limiterTimeout): // the Limiter or a handler is stuck
	}
	return context.Cause(ctx)
}

// snapshot returns a channel that is closed when the set is empty, and the current calls.
func (u *callSet) snapshot() (empty <-chan struct{}, calls []*call) {
	u.mu.Lock()
	defer u.mu.Unlock()
	if len(u.calls) == 0 {
		closed := make(chan struct{})
		close(closed)
		return closed, nil
	}
	if u.empty == nil {
		u.empty = make(chan struct{})
	}
	for c := range u.calls {
		calls = append(calls, c)
	}
	return u.empty, calls
}
