package resp

import (
	"context"
	"slices"
	"sync"
	"sync/atomic"
	"time"
)

const (
	// doorsFor is how long the addresses of the listeners are cached, and doorsWithin how long
	// members have to report them.
	doorsFor, doorsWithin = 500 * time.Millisecond, 250 * time.Millisecond
	// settlesAfter is how long a list must stay the same before clients are redirected to it, so
	// that a member which answers late once costs no connection.
	settlesAfter = time.Second
)

// knownDoors caches Config.Doors, so that many clients cause few calls. The zero value is ready.
type knownDoors struct {
	mu           sync.Mutex // held while the members are asked
	until, since time.Time
	list         atomic.Pointer[doorList]

	pollMu  sync.Mutex
	pollers int
	endPoll context.CancelFunc
}

type doorList struct {
	addrs   []string
	settled bool
}

// latest returns the cached list without waiting.
func (k *knownDoors) latest() []string {
	if l := k.list.Load(); l != nil {
		return l.addrs
	}
	return nil
}

// settled returns the cached list if it has stayed the same for settlesAfter, and otherwise nil.
func (k *knownDoors) settled() []string {
	if l := k.list.Load(); l != nil && l.settled {
		return l.addrs
	}
	return nil
}

// currentDoors returns the addresses of the listeners, and asks the members if the cache is stale.
func (s *Server) currentDoors() []string {
	k := &s.doors
	k.mu.Lock()
	defer k.mu.Unlock()
	if s.cfg.Doors != nil && !time.Now().Before(k.until) {
		ctx, cancel := context.WithTimeout(s.closing, doorsWithin)
		defer cancel()
		addrs := s.cfg.Doors(ctx)
		now := time.Now()
		if !slices.Equal(addrs, k.latest()) {
			k.since = now
		}
		k.until = now.Add(doorsFor)
		k.list.Store(&doorList{addrs, now.Sub(k.since) >= settlesAfter})
	}
	return k.latest()
}

// pollDoors keeps the cache fresh until all callers have called stop. The caller serves a connection.
func (s *Server) pollDoors() (stop func()) {
	k := &s.doors
	k.pollMu.Lock()
	defer k.pollMu.Unlock()
	if k.pollers++; k.pollers == 1 {
		ctx, cancel := context.WithCancel(s.draining)
		k.endPoll = cancel
		s.serving.Go(func() {
			for {
				select {
				case <-ctx.Done():
					return
				case <-time.After(doorsFor):
					s.currentDoors()
				}
			}
		})
	}
	return func() {
		k.pollMu.Lock()
		defer k.pollMu.Unlock()
		if k.pollers--; k.pollers == 0 {
			k.endPoll()
		}
	}
}
