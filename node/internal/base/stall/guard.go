package stall

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"sync"
	"sync/atomic"
	"time"

	"github.com/drossel-dev/drossel/node/internal/base/clock"
	"github.com/drossel-dev/drossel/node/internal/base/slack"
)

// ErrHung is the error of an operation that was abandoned, or was not started because the disk hangs.
var ErrHung = errors.New("the disk does not answer")

const (
	// probeInterval is the time between two probes.
	probeInterval = time.Second
	probeName     = "probe"
)

// slackNow is replaced by tests.
var slackNow = slack.Now

// A Guard bounds the operations on one directory. Set its fields before the first use. It is safe for
// concurrent use.
type Guard struct {
	Dir string
	// Timeout is how long a small write and its fsync may take. If it is 0, nothing is abandoned.
	Timeout time.Duration

	abandoned atomic.Int32              // operations that have timed out, and have not returned yet
	since     atomic.Pointer[time.Time] // when abandoned last rose from 0
	probing   atomic.Bool
}

// Hangs reports whether an abandoned operation has yet to return.
func (g *Guard) Hangs() bool { return g.abandoned.Load() > 0 }

// Do runs a small operation, and abandons it after Timeout, or later in a busy process. The operation
// continues in that case, so it must share no unsynchronized state with the caller. undo, unless it is nil, is
// called when an abandoned operation has succeeded after all.
func (g *Guard) Do(op func() error, undo func()) error {
	start := time.Now()
	var extra time.Duration
	return g.run(g.Timeout, func() bool {
		overdue := time.Since(start) - g.Timeout
		extra = max(extra, slackNow()) // the operation may only be waiting for the CPU
		return overdue >= extra
	}, op, undo)
}

// DoLong is Do for an operation that may be slow on a working disk. It is abandoned when a probe or another
// operation hangs, or else after limit, unless that is 0.
func (g *Guard) DoLong(limit time.Duration, op func() error, undo func()) error {
	start := time.Now()
	return g.run(probeInterval/2, func() bool {
		g.probe()
		return g.Hangs() || (limit > 0 && time.Since(start) >= limit)
	}, op, undo)
}

// Outlast runs a last operation, which is worth trying even if the disk hangs. It gives up once a hang has
// lasted for timeout, and the operation then continues.
func (g *Guard) Outlast(timeout time.Duration, op func() error) error {
	result := make(chan error, 1)
	go func() { result <- op() }()
	ticker := time.NewTicker(probeInterval)
	defer ticker.Stop()
	for {
		select {
		case err := <-result:
			return err
		case <-ticker.C:
		}
		g.probe()
		if since := g.since.Load(); g.Hangs() && since != nil && time.Since(*since) >= timeout {
			return ErrHung
		}
	}
}

// Lock acquires a mutex that is held during operations on the disk. It fails if the disk hangs meanwhile.
func (g *Guard) Lock(mu *sync.Mutex) error {
	if mu.TryLock() {
		return nil
	}
	return g.DoLong(0, func() error {
		mu.Lock()
		return nil
	}, mu.Unlock)
}

// run runs op, and asks isOverdue after each interval whether to abandon it.
func (g *Guard) run(interval time.Duration, isOverdue func() bool, op func() error, undo func()) error {
	if g.Timeout == 0 {
		return op()
	}
	if g.Hangs() {
		return ErrHung
	}
	var settled atomic.Bool // set by the first of the two goroutines that stops waiting for the other
	result := make(chan error, 1)
	go func() {
		err := op()
		if settled.CompareAndSwap(false, true) {
			result <- err
			return
		}
		if err == nil && undo != nil {
			undo()
		}
		g.abandoned.Add(-1)
	}()
	timer := time.NewTimer(interval)
	defer timer.Stop()
	for {
		select {
		case err := <-result:
			return err
		case <-timer.C:
		}
		if !isOverdue() {
			timer.Reset(interval)
			continue
		}
		if g.abandoned.Add(1) == 1 {
			g.since.Store(new(time.Now()))
		}
		if settled.CompareAndSwap(false, true) {
			return ErrHung
		}
		g.abandoned.Add(-1)
		return <-result
	}
}

// Watch probes the disk once a second until ctx ends, so that a hang is noticed before a write needs
// the disk. It then removes its file, because a node that is refused must leave its directory unchanged.
func (g *Guard) Watch(ctx context.Context) {
	clock.Poll(ctx, probeInterval, g.probe)
	_ = g.Do(func() error { return os.Remove(filepath.Join(g.Dir, probeName)) }, nil) // it may not exist
}

// probe writes and syncs one byte, unless another probe is running. Only its duration matters: the real
// writes report errors.
func (g *Guard) probe() {
	if !g.probing.CompareAndSwap(false, true) {
		return
	}
	defer g.probing.Store(false)
	_ = g.Do(func() error {
		f, err := os.OpenFile(filepath.Join(g.Dir, probeName), os.O_WRONLY|os.O_CREATE, 0o600)
		if err != nil {
			return err
		}
		_, err = f.Write([]byte{'\n'})
		return errors.Join(err, f.Sync(), f.Close())
	}, nil)
}
