package pace

import (
	"runtime"
	"sync"
	"sync/atomic"
	"time"

	"github.com/drossel-dev/drossel/bucket"
)

// probeInterval is the shortest time between two probes.
const probeInterval = 50 * time.Millisecond

// A Meter measures the lag of this process: how long a goroutine waits for the CPU when a message has arrived.
//
// Timers do not show that wait. A goroutine that a timer wakes runs next, whereas one that the network wakes
// joins the global run queue. So in a busy process, a timeout overtakes an answer that has already arrived.
// The Meter times runtime.Gosched, which joins that same queue.
//
// It probes only while it is read. All times count from the origin. It is safe for concurrent use.
type Meter struct {
	origin    time.Time
	calmUntil atomic.Int64 // until then, there is no slack and no probe is due

	mu      sync.Mutex
	yield   func()
	probing bool
	began   time.Duration // of the latest probe
	lag     time.Duration // of the last finished probe
	pace    Pace
}

// NewMeter returns a Meter whose times count from origin.
func NewMeter(origin time.Time) *Meter { return &Meter{origin: origin, yield: runtime.Gosched} }

// SetScheduler replaces runtime.Gosched, for a process whose CPU is simulated.
func (m *Meter) SetScheduler(yield func()) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.yield = yield
}

// A Reading is the state of a Meter.
type Reading struct {
	Lag     time.Duration // the latest wait, which may not have ended
	Slack   time.Duration // see Pace.Slack
	IsShort bool          // see Pace.IsShort
}

// Read returns the current state, and starts a probe if one is due.
func (m *Meter) Read(now time.Duration) Reading {
	m.mu.Lock()
	defer m.mu.Unlock()
	at := bucket.Instant(now)
	if now-m.began-m.lag > minHold && !m.probing { // the last probe is too old to say anything
		m.lag = 0
	}
	lag := m.lag
	switch {
	case m.probing:
		lag = max(lag, now-m.began)
		m.pace.Lagged(at, lag)
	case now-m.began >= probeInterval:
		m.probing = true
		m.began = now
		go m.probe(m.yield)
	}
	r := Reading{Lag: lag, Slack: m.pace.Slack(at), IsShort: m.pace.IsShort(at)}
	if r.Slack == 0 {
		m.calmUntil.Store(int64(m.began + probeInterval))
	}
	return r
}

// Slack returns Read(now).Slack. It takes no lock while the process is quick, so each check can call it.
func (m *Meter) Slack(now time.Duration) time.Duration {
	if int64(now) < m.calmUntil.Load() {
		return 0
	}
	return m.Read(now).Slack
}

func (m *Meter) probe(yield func()) {
	yield()
	m.mu.Lock()
	defer m.mu.Unlock()
	now := time.Since(m.origin)
	m.probing = false
	m.lag = now - m.began
	m.pace.Lagged(bucket.Instant(now), m.lag)
}
