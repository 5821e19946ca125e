package api

import "time"

const (
	// A node is known to be silent after silentAfter consecutive timeouts, and minSilence without an answer.
	// An overloaded node needs about that long to report that it is busy.
	silentAfter = 2
	minSilence  = 3 * time.Second
	// A probe is followed by a pause of probePause times its timeout, within these bounds. So even a single
	// worker spends little of its time on probes.
	probePause    = 12
	minProbePause = 250 * time.Millisecond
	maxProbePause = 3500 * time.Millisecond
)

// skipsWait reports whether a call that starts now fails open at once, because all nodes are known to be
// silent. Otherwise the call may be the probe that finds out whether one is back.
func (c *Client) skipsWait() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.skipsWaitLocked(time.Now())
}

func (c *Client) skipsWaitLocked(now time.Time) bool {
	if c.cfg.Fallback != FallbackAllow || c.closed || len(c.endpoints) == 0 {
		return false
	}
	canProbe := false
	for _, e := range c.endpoints {
		switch {
		case e.ready && (e.timeouts < silentAfter || now.Sub(e.answeredAt) < minSilence):
			return false
		case e.ready:
			canProbe = canProbe || e.batchesInFlight == 0
		case c.timeout.maxSlack == 0: // an explicit Deadline may be meant to outlast a restart
			return false
		case !e.isDown(now, c.slack(now)):
			return false
		}
	}
	if canProbe && !now.Before(c.nextProbeAt) {
		wait := min(c.deadlineLocked(now).length, time.Second)
		c.nextProbeAt = now.Add(wait + min(max(minProbePause, probePause*wait), maxProbePause))
		return false
	}
	return true
}
