package strict

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/url"
	"strings"
	"sync/atomic"
	"time"

	"github.com/redis/rueidis"
	"github.com/sony/gobreaker/v2"

	"github.com/drossel-dev/drossel/bucket/redis"
)

// endpoint is one server, or one cluster, or what sentinels say is the master.
type endpoint struct {
	name    string
	option  rueidis.ClientOption
	client  atomic.Pointer[rueidis.Client] // nil before it was reached for the first time
	breaker *gobreaker.TwoStepCircuitBreaker[any]
	log     *slog.Logger
	counts  counts
	silence silence
	missing missing
	// trouble is the last error of a call or a probe, for the log.
	trouble atomic.Pointer[error]
	// patience is the longest that a call has had to be answered, in nanoseconds: a probe has as much.
	patience atomic.Int64
}

const (
	// tripAfter failures one after the other the endpoint is not asked any more; or when half of at least tripOf calls in tripWithin fail.
	tripAfter  = 5
	tripOf     = 20
	tripWithin = time.Second
	// probeAgain is how long it is left alone before it is probed, and how often; a probe may take probePatience, or as long as calls may.
	probeAgain    = 200 * time.Millisecond
	probePatience = 100 * time.Millisecond
	dialPatience  = time.Second
	// clusterAgain is how often a cluster is looked at though nothing seems to have moved.
	clusterAgain = 10 * time.Second
	// writePatience is after which time without an answer a connection is given up.
	writePatience = time.Second
)

// parse reads the URL of a server.
func parse(of string, cfg *Config) (option rueidis.ClientOption, err error) {
	option, err = rueidis.ParseURL(of)
	if err != nil {
		if bad, ok := errors.AsType[*url.Error](err); ok { // which would repeat the password
			err = bad.Err
		}
		if hasCutPassword(of) { // the error would quote a part of it, as a port or a path
			err = errors.New("the URL can't be read; in a password write / ? # as %2F %3F %23")
		}
		return option, fmt.Errorf("%w: want redis://USER:PASSWORD@HOST:PORT, rediss:// for TLS, with ?addr=HOST:PORT for further nodes of a "+
			"cluster, and ?master_set=NAME for sentinels", err)
	}
	option.DisableCache, option.DisableRetry = true, true
	option.ClientName = "drossel"
	if option.TLSConfig != nil { // for each server the certificate must have its name
		option.TLSConfig.RootCAs, option.TLSConfig.ServerName = cfg.RootCAs, ""
		option.Sentinel.TLSConfig = option.TLSConfig.Clone()
	}
	option.Sentinel.Dialer = option.Dialer
	option.ClusterOption.ShardsRefreshInterval = clusterAgain
	option.Dialer.Timeout = dialPatience
	option.ConnWriteTimeout = writePatience
	return option, nil
}

// hasCutPassword says whether a character before the last @ of a URL ends its host.
func hasCutPassword(url string) bool {
	_, rest, _ := strings.Cut(url, "://")
	return strings.ContainsAny(rest[:max(strings.LastIndexByte(rest, '@'), 0)], "/?#")
}

func newEndpoint(name string, option rueidis.ClientOption, log *slog.Logger) *endpoint {
	e := &endpoint{name: name, option: option, log: log.With("redis", name)}
	e.counts.latency = newLatency(e.name)
	e.breaker = gobreaker.NewTwoStepCircuitBreaker[any](gobreaker.Settings{
		Name: e.name, MaxRequests: 1, Interval: tripWithin, Timeout: probeAgain,
		ReadyToTrip: func(c gobreaker.Counts) bool {
			return c.ConsecutiveFailures >= tripAfter || c.Requests >= tripOf && 2*c.TotalFailures >= c.Requests
		},
		IsExcluded: func(err error) bool { return errors.Is(err, context.Canceled) },
		OnStateChange: func(_ string, from, to gobreaker.State) {
			switch {
			case from == gobreaker.StateClosed:
				err := *e.trouble.Load()
				e.log.Warn("redis does not answer as it should: strict limits are decided by their rules for failures until it does; "+
					"check its load, its log and the network to it",
					"kind", KindOf(err).String(), "error", err)
			case to == gobreaker.StateClosed:
				e.log.Info("redis answers again")
			}
		},
	})
	return e
}

// within has something done that may take longer than the caller waits, and is left alone then: a connection that is being made is waited for by
// all who need it, and an answer that comes late shows that the server is there. What is done gets a context of its own, and until when it is
// waited for.
func (e *endpoint) within(
	ctx context.Context, a *redis.Ask, do func(ctx context.Context, until time.Time) (redis.Reply, error),
) (redis.Reply, error) {
	type result struct {
		reply redis.Reply
		err   error
	}
	c := e.client.Load()
	doing, end := ctx, context.CancelFunc(func() {})
	if a.Patience > 0 && c != nil {
		if p := int64(a.Patience); p > e.patience.Load() {
			e.patience.Store(p)
		}
		doing, end = context.WithTimeout(context.WithoutCancel(ctx), a.Patience)
		if e.silence.has(*c, a) {
			var stop context.CancelFunc
			ctx, stop = context.WithTimeout(ctx, hurried)
			defer stop()
		}
	}
	until, _ := ctx.Deadline()
	done := make(chan result, 1)
	go func() { // ends when the client closes, at the latest
		defer end()
		r, err := do(doing, until)
		if a.Patience > 0 && c != nil && !errors.Is(err, ErrUnavailable) {
			e.silence.learn(*c, a, errors.Is(err, context.DeadlineExceeded))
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

// ask does what is asked, once, for a caller who waits until then; the zero time is for ever. It is asked only while the breaker is closed: what
// it is probed with is no check.
func (e *endpoint) ask(ctx context.Context, until time.Time, script *rueidis.Lua, a *redis.Ask, unix int64) (r redis.Reply, err error) {
	c := e.client.Load()
	if c == nil || e.breaker.State() != gobreaker.StateClosed {
		return r, fmt.Errorf("%w: %s does not answer, and is probed", ErrUnavailable, e.name)
	}
	done, err := e.breaker.Allow()
	if err != nil {
		return r, fmt.Errorf("%w: %s: %w", ErrUnavailable, e.name, err)
	}
	say := func(err error) {
		if a.Hasty && a.Patience == 0 && errors.Is(err, context.DeadlineExceeded) || errors.Is(err, errReplicas) {
			err = context.Canceled // it says nothing of the server
		}
		if err != nil && !errors.Is(err, context.Canceled) {
			e.trouble.Store(&err)
		}
		done(err)
	}
	if a.Approximate {
		r, err = count(ctx, *c, a, unix)
		say(err)
		return r, err
	}
	var reply []int64
	if a.Replicas > 0 && (a.Do == redis.Take || a.Do == redis.Debit || a.Do == redis.Book) {
		reply, err = e.runReplicated(ctx, until, *c, a, unix)
	} else {
		reply, err = script.Exec(ctx, *c, []string{a.Key()}, a.AppendArgs(nil, unix)).AsIntSlice()
	}
	if say(err); err != nil {
		return r, err
	}
	return a.Read(reply)
}

// watch connects, and probes the endpoint while it is not asked, until ctx ends.
func (e *endpoint) watch(ctx context.Context) {
	ticks := time.NewTicker(probeAgain)
	defer ticks.Stop()
	for said := false; ; {
		if e.client.Load() == nil {
			if err := e.connect(); err != nil && !said {
				said = true
				e.log.Warn("redis is not reached: strict limits are decided by their rules for failures; it is tried again and again; "+
					"check that it runs, and its URL (--redis)", "error", err)
			} else if err == nil && said {
				e.log.Info("redis is reached")
			}
		} else if e.breaker.State() == gobreaker.StateHalfOpen {
			e.probe(ctx)
		}
		select {
		case <-ctx.Done():
			return
		case <-ticks.C:
		}
	}
}

func (e *endpoint) connect() error {
	c, err := rueidis.NewClient(e.option)
	if err == nil {
		e.client.Store(&c)
	}
	return err
}

// probe asks if the endpoint can decide: that it is there is not enough.
func (e *endpoint) probe(ctx context.Context) {
	done, err := e.breaker.Allow()
	if err != nil {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, max(probePatience, time.Duration(e.patience.Load())))
	defer cancel()
	c := *e.client.Load()
	begun := time.Now()
	// It writes, as a replica refuses to, and one without memory.
	err = c.Do(ctx, c.B().Set().Key(redis.ProbeKey).Value("1").Ex(time.Minute).Build()).Error()
	if err != nil {
		e.counts.add(time.Since(begun), err) // so that what is wrong can be seen for as long as it is
		if was := *e.trouble.Swap(&err); KindOf(err) != KindOf(was) {
			e.log.Warn("redis does not answer as it should, for another reason; "+
				"check its load, its log and the network to it", "kind", KindOf(err).String(), "error", err)
		}
	}
	done(err)
}

func (e *endpoint) close() {
	if c := e.client.Load(); c != nil {
		(*c).Close()
	}
}
