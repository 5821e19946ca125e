package resp

import (
	"context"
	"slices"
	"sync"
	"sync/atomic"
	"time"
)

const (
	// listenersTTL is how long the listeners' addresses are cached, and listenersTimeout is how
	// long members have to report them.
	listenersTTL, listenersTimeout = 500 * time.Millisecond, 250 * time.Millisecond
	// stableAfter is how long the list must stay unchanged before clients are redirected to it, so
	// that one late response from a member does not cost any connections.
	stableAfter = time.Second
)

// listenerCache caches Config.Doors, so that many clients cause few calls. The zero value is ready
// to use.
type listenerCache struct {
	mu        sync.Mutex // held while the members are queried
	expiresAt time.Time  // when the list expires
	changedAt time.Time  // when the list last changed
	list      atomic.Pointer[listenerList]

	pollMu  sync.Mutex
	pollers int
	endPoll context.CancelFunc
}

type listenerList struct {
	addrs  []string
	stable bool
}

// latest returns the cached list without blocking.
func (c *listenerCache) latest() []string {
	if l := c.list.Load(); l != nil {
		return l.addrs
	}
	return nil
}

// stable returns the cached list if it has been unchanged for stableAfter, and otherwise nil.
func (c *listenerCache) stable() []string {
	if l := c.list.Load(); l != nil && l.stable {
		return l.addrs
	}
	return nil
}

// currentListeners returns the addresses of all listeners. It queries the members if the cache is
// stale.
func (s *Server) currentListeners() []string {
	c := &s.listeners
	c.mu.Lock()
	defer c.mu.Unlock()
	if s.cfg.Doors != nil && !time.Now().Before(c.expiresAt) {
		ctx, cancel := context.WithTimeout(s.closing, listenersTimeout)
		defer cancel()
		addrs := s.cfg.Doors(ctx)
		now := time.Now()
		if !slices.Equal(addrs, c.latest()) {
			c.changedAt = now
		}
		c.expiresAt = now.Add(listenersTTL)
		c.list.Store(&listenerList{addrs, now.Sub(c.changedAt) >= stableAfter})
	}
	return c.latest()
}

// pollListeners keeps the cache fresh until every caller has called stop. It must be called from a
// connection's goroutine, so that Shutdown waits for the poller.
func (s *Server) pollListeners() (stop func()) {
	c := &s.listeners
	c.pollMu.Lock()
	defer c.pollMu.Unlock()
	c.pollers++
	if c.pollers == 1 {
		ctx, cancel := context.WithCancel(s.draining)
		c.endPoll = cancel
		s.serving.Go(func() {
			for {
				select {
				case <-ctx.Done():
					return
				case <-time.After(listenersTTL):
					s.currentListeners()
				}
			}
		})
	}
	return func() {
		c.pollMu.Lock()
		defer c.pollMu.Unlock()
		c.pollers--
		if c.pollers == 0 {
			c.endPoll()
		}
	}
}
