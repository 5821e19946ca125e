package lag

import (
	"sync"
	"time"
)

const (
	// interval is the shortest time between two measurements that Read starts.
	interval = 50 * time.Millisecond
	// maxAge is how long the result of a measurement is valid.
	maxAge = time.Second
)

// A Probe measures the lag of this process, but only while it is used. It is safe for concurrent use.
type Probe struct {
	origin  time.Time
	yield   func()
	observe func(now, lag time.Duration)

	mu       sync.Mutex
	finished sync.Cond
	running  bool
	began    time.Duration // of the latest measurement
	ended    time.Duration // of the last finished one
	lag      time.Duration // of the last finished one
}

// NewProbe returns a Probe whose times count from origin. yield is runtime.Gosched, unless the CPU is
// simulated. observe receives each result, and the wait so far whenever Read finds a measurement unfinished.
// It must not call the Probe.
func NewProbe(origin time.Time, yield func(), observe func(now, lag time.Duration)) *Probe {
	p := &Probe{origin: origin, yield: yield, observe: observe}
	p.finished.L = &p.mu
	return p
}

// Read starts a measurement if one is due. It returns the latest wait, which may not have ended, and when the
// next measurement is due.
func (p *Probe) Read(now time.Duration) (lag, next time.Duration) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if now-p.ended > maxAge && !p.running {
		p.lag = 0
	}
	lag = p.lag
	switch {
	case p.running:
		lag = max(lag, now-p.began)
		p.observe(now, lag)
	case now-p.began >= interval:
		p.startLocked(now)
	}
	return lag, p.began + interval
}

// Await blocks until a measurement has ended at or after the given time, which must not be in the future.
// Concurrent callers share one measurement.
func (p *Probe) Await(since time.Duration) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for p.ended < since {
		if !p.running {
			p.startLocked(time.Since(p.origin))
		}
		p.finished.Wait()
	}
}

func (p *Probe) startLocked(now time.Duration) {
	p.running = true
	p.began = now
	go p.measure()
}

func (p *Probe) measure() {
	p.yield()
	p.mu.Lock()
	defer p.mu.Unlock()
	p.running = false
	p.ended = time.Since(p.origin)
	p.lag = p.ended - p.began
	p.observe(p.ended, p.lag)
	p.finished.Broadcast()
}
