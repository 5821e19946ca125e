package strict

import (
	"context"
	"crypto/x509"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"time"

	"github.com/cespare/xxhash/v2"
	"github.com/redis/rueidis"
	"github.com/sony/gobreaker/v2"

	"github.com/drossel-dev/drossel/bucket"
	"github.com/drossel-dev/drossel/bucket/redis"
)

// Config configures a Client.
type Config struct {
	// URLs lists one or more independent servers. Groups are spread over them by rendezvous
	// hashing, so all nodes must have the same URLs, in any order.
	//
	// The format is "redis://USER:PASSWORD@HOST:PORT/DB", or "rediss://" for TLS. "?addr=HOST:PORT"
	// adds further nodes of a cluster. With "?master_set=NAME" the addresses are sentinels. Several
	// URLs may share their sentinels. If those have other credentials than the master, add
	// "&sentinel_password=PASSWORD" and possibly "&sentinel_username=USER".
	URLs []string
	// RootCAs verifies the servers' TLS certificates. If it is nil, the system roots are used.
	RootCAs *x509.CertPool
	// Logger receives a message when a server fails and when it recovers. If it is nil, nothing is
	// logged.
	Logger *slog.Logger
}

// A Client sends requests for strict limits to Redis. It is safe for concurrent use.
type Client struct {
	endpoints []*endpoint
	script    *rueidis.Lua
	cancel    context.CancelFunc
	watchers  sync.WaitGroup
}

// Open returns a client without waiting for connections. Unreachable servers are retried in the
// background. Open fails only if the URLs are invalid.
func Open(cfg Config) (*Client, error) {
	if cfg.Logger == nil {
		cfg.Logger = slog.New(slog.DiscardHandler)
	}
	if len(cfg.URLs) == 0 {
		return nil, errors.New("no Redis URL given")
	}
	c := &Client{script: rueidis.NewLuaScript(redis.Script)}
	var options []rueidis.ClientOption
	for _, url := range cfg.URLs {
		option, err := parse(url, &cfg)
		if err != nil {
			return nil, err
		}
		options = append(options, option)
	}
	names, err := serverNames(options)
	if err != nil {
		return nil, err
	}
	for i, name := range names {
		c.endpoints = append(c.endpoints, newEndpoint(name, options[i], cfg.Logger))
	}
	ctx, cancel := context.WithCancel(context.Background())
	c.cancel = cancel
	for _, e := range c.endpoints {
		c.watchers.Go(func() { e.watch(ctx) })
	}
	return c, nil
}

// serverNames returns a name for each server: its first address, followed by the master set if
// several masters have the same first sentinel. The names determine the placement of groups, so
// their format must not change.
func serverNames(options []rueidis.ClientOption) ([]string, error) {
	var names []string
	for i := range options {
		first := options[i].InitAddress[0]
		name := first
		for j := range options {
			if options[j].InitAddress[0] == first && options[j].Sentinel.MasterSet != options[i].Sentinel.MasterSet {
				name = first + "?master_set=" + options[i].Sentinel.MasterSet
			}
		}
		if slices.Contains(names, name) {
			return nil, fmt.Errorf("the Redis server %s is listed twice", name)
		}
		names = append(names, name)
	}
	return names, nil
}

// Close closes all connections.
func (c *Client) Close() error {
	c.cancel()
	c.watchers.Wait()
	for _, e := range c.endpoints {
		e.close()
	}
	return nil
}

// endpoint selects the server of a group by rendezvous hashing.
func (c *Client) endpoint(id bucket.ID) *endpoint {
	best, bestWeight := c.endpoints[0], uint64(0)
	if len(c.endpoints) == 1 {
		return best
	}
	key := id.Bytes()
	var buf [128]byte
	for _, e := range c.endpoints {
		if w := xxhash.Sum64(append(append(buf[:0], key[:]...), e.name...)); w >= bestWeight {
			best, bestWeight = e, w
		}
	}
	return best
}

// Ask sends a to the group's server, and waits for the reply until ctx ends. After an error that
// does not wrap redis.ErrNotDone, the outcome is unknown, and only a request with an Op may be
// retried.
func (c *Client) Ask(ctx context.Context, a *redis.Ask) (r redis.Reply, err error) {
	e := c.endpoint(a.ID)
	start := time.Now()
	if err := ctx.Err(); err != nil {
		e.counts.addAsk(0, err)
		return r, fmt.Errorf("%w: redis %s: %w", redis.ErrNotDone, e.name, err)
	}
	r, err = e.runDetached(ctx, a, func(ctx context.Context, deadline time.Time) (r redis.Reply, err error) {
		unix := start.UnixNano()
		for range 2 {
			r, err = e.ask(ctx, deadline, c.script, a, unix)
			if !errors.Is(err, redis.ErrOtherTime) {
				break
			}
			unix = int64(r.At) // retry with the calendar windows of the server's time
		}
		return r, err
	})
	e.counts.addAsk(time.Since(start), err)
	if err != nil {
		if isNotApplied(err) {
			return r, fmt.Errorf("%w: redis %s: %w", redis.ErrNotDone, e.name, err)
		}
		return r, fmt.Errorf("redis %s: %w", e.name, err)
	}
	return r, nil
}

// Stats holds a client's statistics for one server.
type Stats struct {
	Server string
	// Open reports that the server is not called, because it was never reached or its circuit
	// breaker is open.
	Open bool
	// Calls is the number of calls made. Errors counts failed and skipped calls by kind.
	Calls  uint64
	Errors map[Kind]uint64
	// Took is the total duration of all calls.
	Took time.Duration
}

// Stats returns the statistics of each server, in the order of Config.URLs.
func (c *Client) Stats() (all []Stats) {
	for _, e := range c.endpoints {
		s := e.counts.snapshot()
		s.Server = e.name
		s.Open = e.client.Load() == nil || e.breaker.State() != gobreaker.StateClosed
		all = append(all, s)
	}
	return all
}

// Forget deletes a group's keys from Redis and reports whether any existed. With dryRun, it deletes
// nothing.
func (c *Client) Forget(ctx context.Context, a *redis.Ask, dryRun bool) (counted bool, err error) {
	e := c.endpoint(a.ID)
	client := e.client.Load()
	if client == nil || e.breaker.State() != gobreaker.StateClosed {
		return false, fmt.Errorf("%w: %s is down and is being probed", ErrUnavailable, e.name)
	}
	start := time.Now()
	keys := a.Keys(start.UnixNano())
	var found int64
	if dryRun {
		found, err = (*client).Do(ctx, (*client).B().Exists().Key(keys...).Build()).AsInt64()
	} else {
		found, err = (*client).Do(ctx, (*client).B().Del().Key(keys...).Build()).AsInt64()
	}
	e.counts.add(time.Since(start), err)
	if err != nil {
		e.noteFailure(client, err)
		return false, fmt.Errorf("redis %s: %w", e.name, err)
	}
	return found > 0, nil
}
