package strict

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync/atomic"
	"time"

	"github.com/redis/rueidis"
	"github.com/sony/gobreaker/v2"

	"github.com/drossel-dev/drossel/bucket/redis"
	"github.com/drossel-dev/drossel/node/internal/base/clock"
	"github.com/drossel-dev/drossel/node/internal/base/slack"
)

// An endpoint is the target of one URL: a single server, a cluster, or a master found through
// sentinels.
type endpoint struct {
	name     string
	option   rueidis.ClientOption
	client   atomic.Pointer[rueidis.Client] // nil until the first successful connection
	breaker  *gobreaker.TwoStepCircuitBreaker[any]
	log      *slog.Logger
	counts   callStats
	silence  silenceTracker
	replicas replicaTracker
	// connected is closed once client is set.
	connected chan struct{}
	// wake signals watch that the endpoint fails, or has a new fingerprint.
	wake clock.Wake
	// stale is set while the connections may lead to a former master. lastErr is set by then.
	stale atomic.Bool
	// lastErr is the last error of a call or a probe, for the log.
	lastErr atomic.Pointer[error]
	// maxTimeout is the longest timeout of any call so far, in nanoseconds. Probes get at least as
	// long.
	maxTimeout atomic.Int64
	// fingerprint is nil until Client.Announce is called.
	fingerprint atomic.Pointer[string]
}

const (
	// The circuit breaker opens after tripConsecutive failures in a row, or when half of at least
	// tripMinRequests calls within tripInterval fail.
	tripConsecutive = 5
	tripMinRequests = 20
	tripInterval    = time.Second
	// probeInterval is the delay before the first probe and between probes. probeTimeout is the
	// minimum timeout of a probe.
	probeInterval = 200 * time.Millisecond
	probeTimeout  = 100 * time.Millisecond
	dialTimeout   = time.Second
	// refreshInterval is how often the masters of a cluster or of sentinels are looked up, in case a
	// redirect or a notification was missed.
	refreshInterval = 10 * time.Second
	// writeTimeout is how long a connection may be unresponsive before it is closed.
	writeTimeout = time.Second
)

func newEndpoint(name string, option rueidis.ClientOption, log *slog.Logger) *endpoint {
	e := &endpoint{name: name, option: option, log: log.With("redis", name), connected: make(chan struct{})}
	e.wake = make(clock.Wake, 1)
	e.counts.latency = newLatency(e.name)
	e.breaker = gobreaker.NewTwoStepCircuitBreaker[any](gobreaker.Settings{
		Name: e.name, MaxRequests: 1, Interval: tripInterval, Timeout: probeInterval,
		ReadyToTrip: func(c gobreaker.Counts) bool {
			return c.ConsecutiveFailures >= tripConsecutive ||
				c.Requests >= tripMinRequests && 2*c.TotalFailures >= c.Requests
		},
		IsExcluded: func(err error) bool { return errors.Is(err, context.Canceled) },
		OnStateChange: func(_ string, from, to gobreaker.State) {
			switch {
			case from == gobreaker.StateClosed:
				e.wake.Send()
				err := *e.lastErr.Load()
				e.log.Warn("redis is failing: strict limits use their fallbacks until it recovers; "+
					"check its load, its log and the network to it",
					"kind", KindOf(err).String(), "error", err)
			case to == gobreaker.StateClosed:
				e.log.Info("redis has recovered")
			}
		},
	})
	return e
}

// runDetached runs do in a goroutine, and waits for it until ctx ends. The call may outlive the
// caller, for two reasons: dialing ignores the context and is shared with other calls, and a late
// reply proves that the server is alive. do receives the context for the call and the caller's
// deadline.
func (e *endpoint) runDetached(
	ctx context.Context, a *redis.Ask, do func(ctx context.Context, deadline time.Time) (redis.Reply, error),
) (redis.Reply, error) {
	type result struct {
		reply redis.Reply
		err   error
	}
	c := e.client.Load()
	callCtx, cancel := ctx, context.CancelFunc(func() {})
	if a.Patience > 0 && c != nil {
		if p := int64(a.Patience); p > e.maxTimeout.Load() {
			e.maxTimeout.Store(p)
		}
		callCtx, cancel = context.WithTimeout(context.WithoutCancel(ctx), a.Patience)
		if e.silence.isSilent(*c, a) {
			var stop context.CancelFunc
			ctx, stop = context.WithTimeout(ctx, shortTimeout)
			defer stop()
		}
	}
	deadline, _ := ctx.Deadline()
	done := make(chan result, 1)
	go func() { // ends at the latest when the client is closed
		defer cancel()
		r, err := do(callCtx, deadline)
		if a.Patience > 0 && c != nil && !errors.Is(err, ErrUnavailable) && !isOwnDelay(err) {
			e.silence.record(*c, a, errors.Is(err, context.DeadlineExceeded))
		}
		done <- result{r, err}
	}()
	select {
	case r := <-done:
		return r.reply, r.err
	case <-ctx.Done():
		return redis.Reply{}, ctx.Err()
	}
}

// ask makes one call for a caller that waits until deadline, or indefinitely if that is zero. It
// calls Redis only while the circuit breaker is closed, so that a user's check never serves as a
// probe.
func (e *endpoint) ask(
	ctx context.Context, deadline time.Time, script *rueidis.Lua, a *redis.Ask, unix int64,
) (r redis.Reply, err error) {
	c := e.client.Load()
	if c == nil || e.breaker.State() != gobreaker.StateClosed {
		return r, fmt.Errorf("%w: %s is down and is being probed", ErrUnavailable, e.name)
	}
	done, err := e.breaker.Allow()
	if err != nil {
		return r, fmt.Errorf("%w: %s: %w", ErrUnavailable, e.name, err)
	}
	report := func(err error) {
		if a.Hasty && a.Patience == 0 && errors.Is(err, context.DeadlineExceeded) || errors.Is(err, errReplicas) {
			err = context.Canceled // not the server's fault, so the breaker ignores it
		}
		if isOwnDelay(err) { // or each burst of load would open the breaker
			err = context.Canceled
		}
		if err != nil && !errors.Is(err, context.Canceled) {
			e.noteFailure(c, err)
		}
		done(err)
	}
	if a.Approximate {
		r, err = askCounters(ctx, *c, a, unix)
		report(err)
		return r, err
	}
	var reply []int64
	if a.Replicas > 0 && (a.Do == redis.Take || a.Do == redis.Debit || a.Do == redis.Book) {
		reply, err = e.runReplicated(ctx, deadline, *c, a, unix)
	} else {
		reply, err = script.Exec(ctx, *c, []string{a.Key()}, a.AppendArgs(nil, unix)).AsIntSlice()
	}
	report(err)
	if err != nil {
		return r, err
	}
	return a.Read(reply)
}

// isOwnDelay reports whether err is a timeout while this process is short of CPU. The reply may just be unread.
func isOwnDelay(err error) bool {
	return errors.Is(err, context.DeadlineExceeded) && slack.Now() > 0
}

func (e *endpoint) close() {
	if c := e.client.Load(); c != nil {
		(*c).Close()
	}
}
