package api

import (
	"errors"
	"slices"
	"strings"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
)

// A busy node refuses some calls, and decides the others. It is not down, so the client keeps using it with
// the full deadline, but in fewer and larger batches, and sends it no retries.

const (
	// busyMemory is how long a node counts as busy after a refusal.
	busyMemory = 3 * time.Second
	// maxBusySpacing is the time between two batches for a busy node. A call costs as much as dozens of checks.
	maxBusySpacing = 75 * time.Millisecond
)

// userAgent tells nodes that this client does not take busy for down.
const userAgent = "drossel-client (busy-aware)"

var errNodesBusy = errors.New("the nodes are busy")

// isBusyText reports whether the message of an UNAVAILABLE error is that of a busy node, of any release.
func isBusyText(message string) bool { return strings.Contains(message, "too many checks") }

func isBusyStatus(err error) bool {
	return status.Code(err) == codes.Unavailable && isBusyText(err.Error())
}

func (e *endpoint) isBusy(now time.Time) bool { return now.Before(e.busyAt.Add(busyMemory)) }

func (c *Client) busySpacing() time.Duration { return min(maxBusySpacing, c.cfg.Deadline/4) }

// isSpacedLocked reports whether the next batch for e has to wait, and if so, schedules it.
func (c *Client) isSpacedLocked(e *endpoint, now time.Time) bool {
	if !e.isBusy(now) {
		return false
	}
	left := c.busySpacing() - now.Sub(e.lastSentAt)
	if left > 0 && !e.sendScheduled {
		e.sendScheduled = true
		time.AfterFunc(left, func() {
			c.mu.Lock()
			defer c.mu.Unlock()
			e.sendScheduled = false
			c.sendLocked()
		})
	}
	return left > 0
}

// mayTry reports whether the check may be sent to e.
func (pc *pendingCheck) mayTry(e *endpoint, now time.Time) bool {
	if pc.wasShed && e.isBusy(now) {
		return false
	}
	return !slices.Contains(pc.tried, e)
}

// requeueShed is requeue for a check that e was too busy for. It gets one more attempt, at a node with room.
func (c *Client) requeueShed(e *endpoint, pc *pendingCheck) bool {
	now := time.Now()
	isFirst := !pc.wasShed
	pc.wasShed = true
	c.mu.Lock()
	e.busyAt = now
	hasRoom := slices.ContainsFunc(c.endpoints, func(o *endpoint) bool { return o.isHealthy() && pc.mayTry(o, now) })
	c.mu.Unlock()
	return isFirst && hasRoom && c.requeue(e, pc)
}

// sparesLocked reports whether a new reservation must not go to e, because e is busy. Reservations are not
// batched, so refusing one costs a node nearly as much as deciding it.
func (c *Client) sparesLocked(e *endpoint, a *attempts, now time.Time) bool {
	switch {
	case !a.isNewWork:
		return false
	case a.shed > 1:
		return true
	case len(a.count) > 0:
		return e.isBusy(now)
	}
	return now.Before(e.busyAt.Add(c.busySpacing()))
}

// sparesAll reports whether a new reservation has no attempt in flight, and only busy nodes are left for it.
func (c *Client) sparesAll(a *attempts) bool {
	now := time.Now()
	c.mu.Lock()
	defer c.mu.Unlock()
	spared := false
	for _, e := range c.endpoints {
		if c.sparesLocked(e, a, now) {
			spared = true
		} else if e.ready && !a.rejected[e] {
			return false
		}
	}
	return spared && len(a.inFlight) == 0
}
