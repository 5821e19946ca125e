package strict

import (
	"context"
	"fmt"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/redis/rueidis"
	"github.com/sony/gobreaker/v2"

	"github.com/drossel-dev/drossel/bucket/redis"
)

// An Inspection is the result of Inspect for one server.
type Inspection struct {
	Server   string `json:"server"`
	Database int    `json:"database"`
	// Error explains why the server cannot decide checks, and Kind is the name of the error's Kind.
	// If they are set, the fields below are empty.
	Error string `json:"error,omitempty"`
	Kind  string `json:"kind,omitempty"`
	// Ahead is the offset of the server's clock from the local clock, and Doubt is its margin of
	// error.
	Ahead time.Duration `json:"ahead_ns"`
	Doubt time.Duration `json:"doubt_ns"`
	// OtherSecrets is the number of other secrets with which clusters have used the server within an
	// hour. Those clusters count separately. It is 0 unless Announce was called.
	OtherSecrets int `json:"other_secrets,omitempty"`
	// AwaitedReplicas is the wait_replicas that the latest checks have failed to reach, or 0.
	AwaitedReplicas int `json:"awaited_replicas,omitempty"`
	// InfoError is set if the INFO command failed. The fields below come from INFO.
	InfoError string `json:"info_error,omitempty"`
	// Process is the server's run_id, which identifies it under any address. For a cluster it is
	// the highest run_id.
	Process string `json:"process,omitempty"`
	// Eviction is the maxmemory-policy, if the server may evict keys. MemoryShare is the fraction
	// of maxmemory in use. For a cluster it is the highest fraction.
	Eviction    string  `json:"eviction,omitempty"`
	MemoryShare float64 `json:"memory_share"`
}

// inspectScript needs the same capabilities as a decision: running a script, writing, and reading
// the clock.
const inspectScript = `redis.call('SET', KEYS[1], '1', 'EX', 60) return redis.call('TIME')`

// Inspect tests each server over the connections that decide checks and over a new one, and waits
// for the results until ctx ends. It writes redis.ProbeKey. It affects neither Stats nor the circuit
// breakers.
func (c *Client) Inspect(ctx context.Context) []Inspection {
	out := make([]Inspection, len(c.endpoints))
	var wg sync.WaitGroup
	for i, e := range c.endpoints {
		done := make(chan Inspection, 1)
		go func() { done <- e.inspect(ctx) }() // dialing ignores ctx, but has its own timeouts
		wg.Go(func() {
			select {
			case out[i] = <-done:
			case <-ctx.Done():
				out[i] = failedInspection(ctx.Err())
			}
			out[i].Server, out[i].Database = e.name, e.option.SelectDB
		})
	}
	wg.Wait()
	return out
}

func failedInspection(err error) Inspection {
	return Inspection{Error: err.Error(), Kind: KindOf(err).String()}
}

func (e *endpoint) inspect(ctx context.Context) Inspection {
	// Only a new connection shows that a password or a certificate is no longer valid.
	fresh, err := dial(e.option)
	if err != nil {
		return failedInspection(err)
	}
	defer fresh.Close()
	if _, err := inspectClock(ctx, fresh); err != nil {
		return failedInspection(err)
	}
	found, err := e.inspectOpen(ctx)
	if err != nil {
		return failedInspection(fmt.Errorf("a new connection works, but not those that decide checks: %w", err))
	}
	return found
}

// inspectClock runs inspectScript, and sets Ahead and Doubt.
func inspectClock(ctx context.Context, c rueidis.Client) (found Inspection, err error) {
	start := time.Now()
	clock, err := c.Do(ctx, c.B().Eval().Script(inspectScript).Numkeys(1).Key(redis.ProbeKey).Build()).AsIntSlice()
	if err == nil && len(clock) != 2 {
		err = fmt.Errorf("%w: TIME has %d parts", redis.ErrReply, len(clock))
	}
	if err != nil {
		return found, err
	}
	found.Doubt = time.Since(start) / 2
	found.Ahead = time.Unix(clock[0], clock[1]*1000).Sub(start) - found.Doubt
	return found, nil
}

// inspectOpen inspects the server that decides checks now.
func (e *endpoint) inspectOpen(ctx context.Context) (found Inspection, err error) {
	select {
	case <-e.connected:
	case <-ctx.Done():
		return found, ErrUnavailable
	}
	if e.stale.Load() || e.breaker.State() != gobreaker.StateClosed {
		return found, *e.lastErr.Load()
	}
	c := e.client.Load()
	if found, err = inspectClock(ctx, *c); err != nil {
		e.noteFailure(c, err)
		return found, err
	}
	found.AwaitedReplicas = e.replicas.missing()
	found.OtherSecrets = e.announce(ctx)
	if _, isProxy := (*c).(proxyClient); isProxy {
		found.InfoError = "it is a proxy"
		return found, nil
	}
	for _, node := range (*c).Nodes() {
		text, err := node.Do(ctx, node.B().Info().Build()).ToString()
		if err != nil {
			found.InfoError, found.Process = err.Error(), ""
			break
		}
		found.addInfo(text)
	}
	return found, nil
}

// addInfo merges one server's INFO reply into i.
func (i *Inspection) addInfo(text string) {
	fields := make(map[string]string)
	for line := range strings.Lines(text) {
		name, value, _ := strings.Cut(strings.TrimSpace(line), ":")
		fields[name] = value
	}
	i.Process = max(i.Process, fields["run_id"])
	// Without a memory limit, nothing is evicted.
	if p := fields["maxmemory_policy"]; p != "noeviction" && fields["maxmemory"] != "0" {
		i.Eviction = max(i.Eviction, p)
	}
	used, _ := strconv.ParseUint(fields["used_memory"], 10, 64)
	if limit, _ := strconv.ParseUint(fields["maxmemory"], 10, 64); limit > 0 {
		i.MemoryShare = max(i.MemoryShare, float64(used)/float64(limit))
	}
}
