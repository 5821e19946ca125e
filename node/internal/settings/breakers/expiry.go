package breakers

import (
	"context"
	"slices"
	"time"

	"github.com/drossel-dev/drossel/node/internal/base/clock"
)

// maxExpiryWait bounds a wait for an expiry, because the wall clock may be set meanwhile.
const maxExpiryWait = time.Second

// at returns the change that is in force at now: b itself, or the state that it has given way to.
func (b Breaker) at(now time.Time) Breaker {
	switch {
	case b.ExpiresAt.IsZero() || b.ExpiresAt.After(now):
		return b
	case b.Then != nil:
		return b.Then.at(now)
	}
	return Breaker{Policy: b.Policy, Time: b.ExpiresAt, Node: b.Node, By: ByExpiry, Number: b.Number}
}

// over returns the change b as it applies after prev. A temporary change gives way to prev, unless
// it only moves the expiry of prev.
func (b Breaker) over(prev Breaker) Breaker {
	if b.ExpiresAt.IsZero() {
		return b
	}
	if !prev.ExpiresAt.IsZero() && prev.Open == b.Open {
		prev = prev.at(prev.ExpiresAt)
	}
	if then := prev.at(b.ExpiresAt); then.Open || then.Then != nil {
		b.Then = &then
	} else if !b.Open { // it stays closed
		b.ExpiresAt = time.Time{}
	}
	return b
}

// ClosesAt returns when an open breaker closes itself, or the zero time if it does not.
func (b Breaker) ClosesAt() (at time.Time) {
	for b.Open {
		if at = b.ExpiresAt; at.IsZero() {
			break
		}
		b = b.at(at)
	}
	return at
}

// nextExpiry returns the earliest expiry after now, or the zero time.
func (s *snapshot) nextExpiry(now time.Time) (next time.Time) {
	for _, b := range s.byPolicy {
		if b = b.at(now); !b.ExpiresAt.IsZero() && (next.IsZero() || b.ExpiresAt.Before(next)) {
			next = b.ExpiresAt
		}
	}
	return next
}

// use reports the breakers that are open at now to Config.Use, if they have changed. The caller holds
// s.mu.
func (s *Syncer) use(now time.Time) {
	s.useOff(now)
	var open []string
	for _, b := range s.state.Load().Records() {
		if IsOffName(b.Policy) {
			continue
		}
		b = b.at(now)
		_, wasOpen := slices.BinarySearch(s.open, b.Policy)
		switch {
		case b.Open && !wasOpen:
			s.log.Warn("the breaker of a policy is open, so all its requests are denied: "+
				"close it with drossel breaker close", "policy", b.Policy, "by", b.By)
		case !b.Open && wasOpen:
			s.log.Info("the breaker of a policy is closed again", "policy", b.Policy, "by", b.By)
		}
		if b.Open {
			open = append(open, b.Policy)
		}
	}
	if !slices.Equal(open, s.open) {
		s.open = open
		s.cfg.Use(open)
	}
}

// expireLoop applies expiries until ctx ends. Each node does that by its own clock. The replicated
// records do not change.
func (s *Syncer) expireLoop(ctx context.Context) {
	for {
		s.mu.Lock()
		now := s.cfg.Cluster.TimeOfDay()
		s.use(now)
		next := s.state.Load().nextExpiry(now)
		s.mu.Unlock()
		var due <-chan time.Time
		if !next.IsZero() {
			due = time.After(min(next.Sub(now), clock.UntilTick(maxExpiryWait)))
		}
		select {
		case <-ctx.Done():
			return
		case <-s.changed:
		case <-due:
		}
	}
}
