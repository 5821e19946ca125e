package limit

import (
	"context"
	"errors"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/drossel-dev/drossel/bucket/policy"
	"github.com/drossel-dev/drossel/node"
	"github.com/drossel-dev/drossel/node/single"
)

// ratesFailClosed reports whether the Config makes rates in code fail closed.
func (l *Limiter) ratesFailClosed() bool { return l.failClosed && l.standby == nil }

// checkRate decides a request with a rate in code. Such a rate has no on_unreachable, so the Config
// selects its fallback.
func (l *Limiter) checkRate(ctx context.Context, req *Request) (Decision, error) {
	if l.ratesFailClosed() {
		l.announced.announce(l.backend, req.Policy)
	}
	d, err := l.backend.Check(ctx, *req)
	switch {
	case req.Refund:
		if l.standby != nil {
			_, _ = l.standby.Check(ctx, *req) // either may have counted the request
		}
	case l.ratesFailClosed():
		denyIfDegraded(&d)
	case l.standby != nil && isOutage(&d, err):
		d, err = l.standby.Check(ctx, *req)
		if err == nil {
			markLocal(&d)
		}
	}
	return d, err
}

// isOutage reports whether no node has answered a check. A client's fallback names no node. A denial
// that the client remembers, or that is due to its own overload, is no outage.
func isOutage(d *Decision, err error) bool {
	if err != nil {
		return errors.Is(err, policy.ErrUnavailable)
	}
	return d.Degraded && d.DecidedBy == policy.Timeout && d.Node == ""
}

// denyIfDegraded makes a decision fail closed.
func denyIfDegraded(d *Decision) {
	isRemembered := !d.Allowed && d.DecidedBy != policy.Local && d.DecidedBy != policy.Timeout // by a remote client
	if d.Degraded && !isRemembered && d.Refusal != policy.Paused {
		*d = Decision{Degraded: true, DecidedBy: policy.Timeout, RetryAfter: time.Second, Policy: d.Policy}
	}
}

// standbyBytes bounds the counts of Config.FailLocal, as in the clients for Node.js and Python.
const standbyBytes = 64 << 20

// startStandby starts the limiter that counts for Config.FailLocal.
func (l *Limiter) startStandby() error {
	standby, err := single.New(single.Config{TableBytes: standbyBytes})
	if err != nil {
		return err
	}
	l.standby = standby
	l.closers = append(l.closers, standby.Close)
	return standby.Start(context.Background())
}

// markLocal marks a decision of the standby as that of a fallback.
func markLocal(d *Decision) {
	d.Degraded = true
	d.DecidedBy = policy.Local
	d.Node = ""
	d.Limits = nil // the standby knows only this process's usage during the outage
}

// A standbyChecker decides for a middleware during an outage. Its admissions are not Degraded, so that
// the middleware refunds them for CountIf and for inner denials.
type standbyChecker struct{ standby *single.Limiter }

func (c standbyChecker) Check(ctx context.Context, req Request) (Decision, error) {
	d, err := c.standby.Check(ctx, req)
	if err == nil && !d.Allowed {
		markLocal(&d)
	}
	return d, err
}

// maxAnnounced bounds the memory for a program that derives the names of its rates from requests.
const maxAnnounced = 10_000

// announcedNames holds the names that the backend knows to fail closed.
type announcedNames struct {
	names sync.Map
	count atomic.Int64
}

// announce keeps the cluster of an embedded node from becoming quiet, and gives a name no standing
// allowances. The limit would otherwise deny the keys of a crashed owner for 3 s, or admit them without
// an owner.
func (a *announcedNames) announce(backend Backend, name string) {
	if _, ok := a.names.Load(name); ok || a.count.Load() >= maxAnnounced {
		return
	}
	name = strings.Clone(name) // it may be part of a request's buffer
	if n, ok := backend.(*node.Node); ok && n != nil {
		n.NoteFailClosed(name)
	}
	a.names.Store(name, true)
	a.count.Add(1)
}
