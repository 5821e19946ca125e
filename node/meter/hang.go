package meter

import (
	"context"
	"time"

	"github.com/drossel-dev/drossel/node/internal/base/stall"
)

const (
	// hangTimeout is how long a request waits for the journal. It is the time after which a write counts
	// as failed, so it must be longer than an fsync takes on a busy disk.
	hangTimeout = 750 * time.Millisecond
	// closeTimeout is how long a disk must have hung before Close gives up the usage in memory.
	closeTimeout = 5 * time.Second
	// closeGrace is how long Close waits for the sender after its context has ended.
	closeGrace = 2*stopGrace + time.Second
)

// Hangs reports whether the disk has stopped answering. Until it answers again, the meter behaves as if
// the disk were full.
func (m *Meter) Hangs() bool { return m.disk.Hangs() }

// Watch writes to the disk once a second until ctx ends, so that Hangs notices a stall within 2 s. Without
// it, only the next write of the journal does.
func (m *Meter) Watch(ctx context.Context) { m.disk.Watch(ctx) }

// isFull reports whether events cannot be spooled now.
func (d *delivery) isFull() bool { return d.full.Load() || d.disk.Hangs() }

// flushUnlessHung is flush for a caller that must not wait for a disk that hangs.
func (m *Meter) flushUnlessHung() error {
	return m.disk.DoLong(0, func() error { return m.flush(false) }, nil)
}

// finish waits for the stopped loops, delivers what it can, and calls release. It gives up if the disk hangs,
// or if a sink that ignores ctx does.
func (d *delivery) finish(ctx context.Context, release func()) error {
	done := make(chan error, 1)
	go func() {
		done <- d.disk.Outlast(closeTimeout, func() error {
			d.loops.Wait()
			defer release()
			return d.sender.drain(ctx)
		})
	}()
	select {
	case err := <-done:
		return err
	case <-ctx.Done():
	}
	select {
	case err := <-done:
		return err
	case <-time.After(closeGrace):
		return stall.ErrHung
	}
}
