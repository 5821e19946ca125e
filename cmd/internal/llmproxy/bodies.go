package llmproxy

import (
	"context"
	"sync"
	"time"
)

const (
	smallBody   = 256 << 10 // up to this size, a body never waits
	largestBody = 32 << 20  // a larger one is refused without being read
	bodyWait    = 30 * time.Second
)

// A bodyBudget bounds the memory of request bodies, which are kept until their calls end. Without it, one batch
// of images could get the node killed. It is safe for concurrent use.
type bodyBudget struct {
	mu    sync.Mutex
	free  int64
	held  map[string]int64 // by customer
	freed chan struct{}    // closed and replaced at each release
}

func newBodyBudget(bytes int64) *bodyBudget {
	return &bodyBudget{free: bytes, held: make(map[string]int64), freed: make(chan struct{})}
}

// acquire waits until a body fits, and reports whether it does. The caller must then release it.
func (b *bodyBudget) acquire(ctx context.Context, customer string, size int64) bool {
	ctx, cancel := context.WithTimeout(ctx, bodyWait)
	defer cancel()
	for {
		freed := b.take(customer, size)
		if freed == nil {
			return true
		}
		select {
		case <-freed:
		case <-ctx.Done():
			return false
		}
	}
}

// take returns nil if the body fits, and otherwise a channel to wait on. A customer holds at most as much as
// they leave to others. A single body always fits.
func (b *bodyBudget) take(customer string, size int64) <-chan struct{} {
	b.mu.Lock()
	defer b.mu.Unlock()
	if len(b.held) > 0 && b.held[customer]+size > b.free-size {
		return b.freed
	}
	b.held[customer] += size
	b.free -= size
	return nil
}

func (b *bodyBudget) release(customer string, size int64) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.free += size
	b.held[customer] -= size
	if b.held[customer] == 0 {
		delete(b.held, customer)
	}
	close(b.freed)
	b.freed = make(chan struct{})
}
