package api

import (
	"log/slog"
	"sync"
	"sync/atomic"
	"time"
)

// outageLogInterval is the minimum time between two reports of an outage, for nodes that flap.
const outageLogInterval = time.Minute

// outageLog logs when the Fallback starts to decide, and when nodes answer again.
type outageLog struct {
	log       *slog.Logger
	endpoints []string
	fallback  Fallback

	reported atomic.Bool // the start of an outage has been logged, but not its end

	mu         sync.Mutex
	reportedAt time.Time
	checks     uint64 // decided by the Fallback since the last logged recovery
}

// recordFallback records a check that no node decided.
func (o *outageLog) recordFallback() {
	if o.fallback == FallbackError { // the caller gets an error
		return
	}
	o.mu.Lock()
	defer o.mu.Unlock()
	o.checks++
	if o.reported.Load() || !o.reportedAt.IsZero() && time.Since(o.reportedAt) < outageLogInterval {
		return
	}
	o.reported.Store(true)
	o.reportedAt = time.Now()
	effect := "the client fails open: requests are admitted without a limit, except where FailClosed is set"
	if o.fallback == FallbackDeny {
		effect = "the client fails closed: requests are denied"
	}
	o.log.Warn("no rate limiter node answers, so "+effect+"; check that the nodes run and can be reached",
		"endpoints", o.endpoints)
}

// recordSuccess records that a node decided a check.
func (o *outageLog) recordSuccess() {
	if !o.reported.Load() {
		return
	}
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.reported.Swap(false) {
		o.log.Info("rate limiter nodes answer again",
			"after", time.Since(o.reportedAt).Round(time.Millisecond), "decided_by_fallback", o.checks)
		o.checks = 0
	}
}
