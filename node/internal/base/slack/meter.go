package slack

import (
	"runtime"
	"sync"
	"sync/atomic"
	"time"

	"github.com/drossel-dev/drossel/bucket"
	"github.com/drossel-dev/drossel/transport/lag"
)

// A Meter turns the lag of this process into slack. Package lag explains how that is measured.
//
// It probes only while it is read. All times count from the origin. It is safe for concurrent use.
type Meter struct {
	probe     *lag.Probe
	calmUntil atomic.Int64 // until then, there is no slack and no probe is due

	mu    sync.Mutex // never held while calling probe
	yield func()
	pace  Tracker
}

// NewMeter returns a Meter whose times count from origin.
func NewMeter(origin time.Time) *Meter {
	m := &Meter{yield: runtime.Gosched}
	m.probe = lag.NewProbe(origin, m.schedule, m.observe)
	return m
}

// SetScheduler replaces runtime.Gosched, for a process whose CPU is simulated.
func (m *Meter) SetScheduler(yield func()) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.yield = yield
}

// Now waits for the CPU once, and returns the slack that this wait calls for. It tells code without a Meter
// whether its own process may have caused a timeout.
func Now() time.Duration {
	began := time.Now()
	runtime.Gosched()
	return min(slackLags*time.Since(began), Max).Truncate(Step)
}

// A Reading is the state of a Meter.
type Reading struct {
	Lag     time.Duration // the latest wait, which may not have ended
	Slack   time.Duration // see Tracker.Slack
	IsShort bool          // see Tracker.IsShort
}

// Read returns the current state, and starts a probe if one is due.
func (m *Meter) Read(now time.Duration) Reading {
	latest, next := m.probe.Read(now)
	m.mu.Lock()
	defer m.mu.Unlock()
	at := bucket.Instant(now)
	r := Reading{Lag: latest, Slack: m.pace.Slack(at), IsShort: m.pace.IsShort(at)}
	if r.Slack == 0 {
		m.calmUntil.Store(int64(next))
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

func (m *Meter) schedule() {
	m.mu.Lock()
	yield := m.yield
	m.mu.Unlock()
	yield()
}

func (m *Meter) observe(now, wait time.Duration) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.pace.Lagged(bucket.Instant(now), wait)
}
