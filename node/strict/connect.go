package strict

import (
	"context"
	"fmt"
	"strings"
	"sync"
	"time"

	"github.com/redis/rueidis"
	"github.com/sony/gobreaker/v2"

	"github.com/drossel-dev/drossel/bucket/redis"
	"github.com/drossel-dev/drossel/node/internal/base/clock"
)

// After a failover behind one address, such as a DNS name or a Kubernetes Service, open connections
// still lead to the former master. So an endpoint that cannot write replaces all its connections as
// soon as a new one can.

const (
	// repairInterval is how late a failing endpoint may get its next probe, or new connections.
	repairInterval = probeInterval / 10
	// reconnectInterval is the minimum time between two attempts to replace the connections.
	reconnectInterval = time.Second
	// retireDelay is how long replaced connections stay open for the calls that still use them.
	retireDelay = 2 * time.Second
)

// watch establishes the first connection, probes the endpoint whenever its circuit breaker is
// half-open, replaces stale connections, and announces the cluster. It returns when ctx ends.
func (e *endpoint) watch(ctx context.Context) {
	var background sync.WaitGroup
	defer background.Wait()
	e.connect(ctx)
	if c := e.client.Load(); c != nil {
		background.Go(func() { warmUp(ctx, *c) })
	}
	var attempted, announced time.Time
	clock.WatchWhile(ctx, repairInterval, e.wake, func() (more bool) {
		if e.stale.Load() && time.Since(attempted) >= reconnectInterval {
			if old := e.reconnect(ctx); old != nil {
				background.Go(func() {
					sleep(ctx, retireDelay)
					old.Close()
				})
			}
			attempted = time.Now()
		}
		if e.breaker.State() == gobreaker.StateHalfOpen {
			e.probe(ctx)
		}
		if time.Since(announced) >= announceInterval && e.fingerprint.Load() != nil {
			announced = time.Now()
			background.Go(func() { e.announce(ctx) })
		}
		return e.stale.Load() || e.breaker.State() != gobreaker.StateClosed
	})
}

// sleep waits for d, and reports whether ctx is still active.
func sleep(ctx context.Context, d time.Duration) bool {
	select {
	case <-ctx.Done():
	case <-time.After(d):
	}
	return ctx.Err() == nil
}

// connect returns when the first connection is established, or ctx ends.
func (e *endpoint) connect(ctx context.Context) {
	for warned := false; ; warned = true {
		c, err := dial(e.option)
		if err == nil {
			e.client.Store(&c)
			close(e.connected)
			if warned {
				e.log.Info("connected to redis")
			}
			return
		}
		if !warned {
			e.log.Warn("cannot connect to redis, retrying: strict limits use their fallbacks meanwhile; "+
				"check that it is running, and its URL (--redis)", "error", err)
		}
		if !sleep(ctx, probeInterval) {
			return
		}
	}
}

// warmUp opens the other connections to a single server. rueidis picks one of up to four at random, and
// opens it on first use, which in a distant region takes longer than a check may.
func warmUp(ctx context.Context, c rueidis.Client) {
	const calls = 32
	ctx, cancel := context.WithTimeout(ctx, dialTimeout+writeTimeout)
	defer cancel()
	var wg sync.WaitGroup
	for range calls {
		wg.Go(func() { c.Do(ctx, c.B().Exists().Key(redis.ProbeKey).Build()) })
	}
	wg.Wait()
}

// reconnect replaces the client if a new one can write, and then returns the old one.
func (e *endpoint) reconnect(ctx context.Context) (old rueidis.Client) {
	c, err := dial(e.option)
	if err != nil {
		return nil
	}
	if e.testWrite(ctx, c) != nil {
		c.Close()
		return nil
	}
	old = *e.client.Swap(&c)
	e.stale.Store(false)
	e.log.Info("reconnected to redis")
	return old
}

// noteFailure records the error of a call that used c. A former master still answers reads and
// denials, so its errors may never open the circuit breaker.
func (e *endpoint) noteFailure(c *rueidis.Client, err error) {
	e.lastErr.Store(&err)
	if kind := KindOf(err); c == e.client.Load() && (kind == ReadOnly || kind == Loading || kind == NoReplicas) {
		e.stale.Store(true)
		e.wake.Send()
	}
}

// probe tests whether the endpoint can decide checks again, and reports the result to the circuit
// breaker.
func (e *endpoint) probe(ctx context.Context) {
	done, err := e.breaker.Allow()
	if err != nil {
		return
	}
	start := time.Now()
	err = e.testWrite(ctx, *e.client.Load())
	if err != nil {
		e.counts.add(time.Since(start), err) // keeps the cause visible in the metrics
		if prev := *e.lastErr.Swap(&err); KindOf(err) != KindOf(prev) {
			e.log.Warn("redis is still failing, with a different error; "+
				"check its load, its log and the network to it", "kind", KindOf(err).String(), "error", err)
		}
	}
	e.stale.Store(err != nil)
	done(err)
}

// testWrite writes a key, because a replica or a server that is out of memory would answer a PING.
func (e *endpoint) testWrite(ctx context.Context, c rueidis.Client) error {
	ctx, cancel := context.WithTimeout(ctx, max(probeTimeout, time.Duration(e.maxTimeout.Load())))
	defer cancel()
	return c.Do(ctx, c.B().Set().Key(redis.ProbeKey).Value("1").Ex(time.Minute).Build()).Error()
}

// dialServer returns a client of a server, a cluster or sentinels.
func dialServer(option rueidis.ClientOption) (rueidis.Client, error) {
	var failure error
	for _, login := range sentinelLogins(&option) {
		option.Sentinel.Username, option.Sentinel.Password = login.user, login.password
		c, err := rueidis.NewClient(option)
		if err == nil {
			return c, nil
		}
		if failure == nil || isWrongLogin(failure) && !isWrongLogin(err) {
			failure = err
		}
	}
	if option.Sentinel.MasterSet != "" && isWrongLogin(failure) {
		return nil, fmt.Errorf("%w (if the sentinels have their own password, add &sentinel_password=PASSWORD)", failure)
	}
	return nil, failure
}

type login struct{ user, password string }

// sentinelLogins returns the credentials to try. Unless the URL has some for the sentinels, they may
// share the master's user, share only its password, or need none.
func sentinelLogins(o *rueidis.ClientOption) []login {
	own := login{o.Sentinel.Username, o.Sentinel.Password}
	switch {
	case o.Sentinel.MasterSet == "" || own != login{} || o.Password == "":
		return []login{own}
	case o.Username == "":
		return []login{{"", o.Password}, {}}
	}
	return []login{{o.Username, o.Password}, {"", o.Password}, {}}
}

func isWrongLogin(err error) bool {
	return strings.Contains(err.Error(), "WRONGPASS") || strings.Contains(err.Error(), "NOAUTH")
}
