package meter

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"time"

	"github.com/drossel-dev/drossel/node/internal/base/clock"
)

// pruneInterval is how often files are compared with Config.Retention.
const pruneInterval = time.Minute

// pruneLoop deletes expired files until ctx is done. It is independent of delivery, which stops when
// the disk is full.
func (m *Meter) pruneLoop(ctx context.Context, dir string) {
	for {
		if err := m.prune(dir); err != nil {
			m.alarms.raise("expired usage files can't be deleted. Check the permissions", "dir", dir, "error", err)
		}
		select {
		case <-ctx.Done():
			return
		case <-time.After(clock.UntilTick(pruneInterval)):
		}
	}
}

// prune deletes the files of a Files sink that were last written more than Config.Retention ago. It
// keeps the latest one, which the sink appends to and uses to recognize resent events.
func (m *Meter) prune(dir string) error {
	files, err := listFiles(dir)
	if os.IsNotExist(err) {
		return nil
	}
	for _, f := range files[:max(len(files)-1, 0)] {
		if time.Since(f.lastWritten()) <= m.cfg.Retention {
			continue
		}
		path := filepath.Join(dir, f.Name())
		if failure := os.Remove(path); failure == nil {
			m.cfg.Logger.Info("deleted an expired usage file", "file", path)
		} else if !os.IsNotExist(failure) {
			err = errors.Join(err, failure)
		}
	}
	return err
}

// lastWritten returns when the last event was added. Copying a file may have moved its modification
// time past the end of its day.
func (f usageFile) lastWritten() time.Time {
	end := f.day.AddDate(0, 0, 1)
	if info, err := f.Info(); err == nil && info.ModTime().After(f.day) && info.ModTime().Before(end) {
		return info.ModTime()
	}
	return end
}
