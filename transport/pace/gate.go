package pace

import (
	"sync"
	"time"
)

// maxPaused bounds the destinations that a gate remembers, and so the time that an eviction takes.
const maxPaused = 1024

// A gate remembers which destinations are paused at their servers' request, and until when. It does
// not read the clock. The zero value has no pauses. It is safe for concurrent use.
type gate struct {
	mu      sync.Mutex
	paused  map[string]time.Time // end of the pause, by destination
	changed chan struct{}        // see nextPause; nil if nobody is waiting
}

// pausedUntil returns the end of dest's pause, or the zero time if it is not paused.
func (g *gate) pausedUntil(dest string, now time.Time) time.Time {
	g.mu.Lock()
	defer g.mu.Unlock()
	at, known := g.paused[dest]
	if known && !at.After(now) {
		delete(g.paused, dest)
		return time.Time{}
	}
	return at
}

// pause pauses dest until the given time, which must be after now. It never shortens a pause,
// because the replicas of a server may disagree, and the latest response need not have the longest
// wait.
func (g *gate) pause(dest string, until, now time.Time) {
	g.mu.Lock()
	defer g.mu.Unlock()
	at, known := g.paused[dest]
	switch {
	case known && !until.After(at):
		return
	case !known && len(g.paused) >= maxPaused && !g.makeRoomLocked(until, now):
		return
	}
	if g.paused == nil {
		g.paused = make(map[string]time.Time)
	}
	g.paused[dest] = until
	if g.changed != nil {
		close(g.changed)
		g.changed = nil
	}
}

// nextPause returns a channel that is closed when any destination is next paused.
func (g *gate) nextPause() <-chan struct{} {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.changed == nil {
		g.changed = make(chan struct{})
	}
	return g.changed
}

// makeRoomLocked makes room for a pause that ends at until. It evicts the expired pauses or,
// failing that, the pause that ends first. It returns false if the new pause would itself end
// first.
func (g *gate) makeRoomLocked(until, now time.Time) bool {
	first, resumeAt := "", until
	for dest, at := range g.paused {
		switch {
		case !at.After(now):
			delete(g.paused, dest)
		case at.Before(resumeAt):
			first, resumeAt = dest, at
		}
	}
	if len(g.paused) < maxPaused {
		return true
	}
	if !resumeAt.Before(until) {
		return false
	}
	delete(g.paused, first)
	return true
}
