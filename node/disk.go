package node

import (
	"errors"
	"fmt"
	"time"

	"github.com/drossel-dev/drossel/bucket/policy"
	"github.com/drossel-dev/drossel/node/review"
)

const dataDirAdvice = `which a restart would lose: set DataDir in limit.Config to a directory for each instance, ` +
	`or to "none" to accept that`

// checkStore returns an error if c requires a store for the state of set, and has none.
func (c Config) checkStore(set *policy.Set) error {
	if !c.RequireStore || c.Groups != nil {
		return nil
	}
	if reason := review.NeedsDisk(set, c.Meter != nil); reason != "" {
		return fmt.Errorf("%s, %s", reason, dataDirAdvice)
	}
	return nil
}

// quotaRefusal returns the end of the error for a quota in code, or "" if c permits those.
func (c Config) quotaRefusal() string {
	if c.RequireStore && c.Groups == nil {
		return dataDirAdvice
	}
	return c.NoQuotas
}

// newKeyRefusal returns the error for generating an API key, or nil if c permits that.
func (c Config) newKeyRefusal() error {
	if !c.RequireStore || c.Store != nil {
		return nil
	}
	return fmt.Errorf("%w: this limiter has no data directory for new API keys, %s", policy.ErrInvalid, dataDirAdvice)
}

// dirOf returns the directory of a store, or "" if it has none.
func dirOf(store any) string {
	if s, ok := store.(interface{ Dir() string }); ok {
		return s.Dir()
	}
	return ""
}

// A hangingStore knows whether its disk has stopped answering. Package node/store implements it.
type hangingStore interface{ Hangs() bool }

// storeHangs reports whether the disk of Config.Store or Config.Groups hangs.
func (n *Node) storeHangs() bool {
	for _, s := range []any{n.cfg.Store, n.cfg.Groups} {
		if s, ok := s.(hangingStore); ok && s.Hangs() {
			return true
		}
	}
	return false
}

// diskHangs is storeHangs, but includes the disk of the meter.
func (n *Node) diskHangs() bool {
	return n.storeHangs() || (n.cfg.Meter != nil && n.cfg.Meter.Hangs())
}

// hungStepTimeout is how long a step of the shutdown is awaited while a disk hangs.
const hungStepTimeout = 2 * time.Second

var errDiskHangs = errors.New("a disk does not answer, so the node has not waited for its last writes: check the disk")

// unlessDiskHangs runs a step of the shutdown. It leaves the step running, and returns errDiskHangs, if a
// disk hangs after hungStepTimeout.
func (n *Node) unlessDiskHangs(step func()) error {
	done := make(chan struct{})
	go func() {
		defer close(done)
		step()
	}()
	ticker := time.NewTicker(hungStepTimeout)
	defer ticker.Stop()
	for {
		select {
		case <-done:
			return nil
		case <-ticker.C:
			if n.diskHangs() {
				return errDiskHangs
			}
		}
	}
}
