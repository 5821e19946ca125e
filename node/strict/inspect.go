package strict

import (
	"context"
	"fmt"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/redis/rueidis"

	"github.com/drossel-dev/drossel/bucket/redis"
)

// Inspection is what Inspect has found out about one server.
type Inspection struct {
	Server   string `json:"server"`
	Database int    `json:"database"`
	// Error says why the server can't decide, and Kind is the word for its Kind. Nothing else is known then.
	Error string `json:"error,omitempty"`
	Kind  string `json:"kind,omitempty"`
	// Ahead is by how much its clock is ahead of this machine's, give or take Doubt.
	Ahead time.Duration `json:"ahead_ns"`
	Doubt time.Duration `json:"doubt_ns"`
	// InfoError says why INFO has failed, from which the rest comes.
	InfoError string `json:"info_error,omitempty"`
	// Process is its run_id, by which it is recognised under any address; of a cluster the highest.
	Process string `json:"process,omitempty"`
	// Eviction is its maxmemory-policy if it may drop keys. MemoryShare is the used share of its maxmemory; of a cluster the highest.
	Eviction    string  `json:"eviction,omitempty"`
	MemoryShare float64 `json:"memory_share"`
}

// inspectScript needs what every decision needs: to run a script, to write, and to read the clock.
const inspectScript = `redis.call('SET', KEYS[1], '1', 'EX', 60) return redis.call('TIME')`

// Inspect tries each server over a new connection, until ctx ends. It writes redis.ProbeKey, and changes neither Stats nor which servers are asked.
func (c *Client) Inspect(ctx context.Context) []Inspection {
	out := make([]Inspection, len(c.endpoints))
	var all sync.WaitGroup
	for i, e := range c.endpoints {
		done := make(chan Inspection, 1)
		go func() { done <- e.inspect(ctx) }() // connecting knows no context, and ends by its own timeouts
		all.Go(func() {
			select {
			case out[i] = <-done:
			case <-ctx.Done():
				out[i] = failedInspection(ctx.Err())
			}
			out[i].Server, out[i].Database = e.name, e.option.SelectDB
		})
	}
	all.Wait()
	return out
}

func failedInspection(err error) Inspection {
	return Inspection{Error: err.Error(), Kind: KindOf(err).String()}
}

func (e *endpoint) inspect(ctx context.Context) (found Inspection) {
	c, err := rueidis.NewClient(e.option)
	if err != nil {
		return failedInspection(err)
	}
	defer c.Close()
	begun := time.Now()
	clock, err := c.Do(ctx, c.B().Eval().Script(inspectScript).Numkeys(1).Key(redis.ProbeKey).Build()).AsIntSlice()
	if err == nil && len(clock) != 2 {
		err = fmt.Errorf("%w: TIME has %d parts", redis.ErrReply, len(clock))
	}
	if err != nil {
		return failedInspection(err)
	}
	found.Doubt = time.Since(begun) / 2
	found.Ahead = time.Unix(clock[0], clock[1]*1000).Sub(begun) - found.Doubt
	for _, node := range c.Nodes() {
		text, err := node.Do(ctx, node.B().Info().Build()).ToString()
		if err != nil {
			found.InfoError, found.Process = err.Error(), ""
			break
		}
		found.addInfo(text)
	}
	return found
}

// addInfo takes in the reply to INFO.
func (i *Inspection) addInfo(text string) {
	fields := make(map[string]string)
	for line := range strings.Lines(text) {
		name, value, _ := strings.Cut(strings.TrimSpace(line), ":")
		fields[name] = value
	}
	i.Process = max(i.Process, fields["run_id"])
	if p := fields["maxmemory_policy"]; p != "noeviction" && fields["maxmemory"] != "0" { // without a bound nothing is dropped
		i.Eviction = max(i.Eviction, p)
	}
	used, _ := strconv.ParseUint(fields["used_memory"], 10, 64)
	if most, _ := strconv.ParseUint(fields["maxmemory"], 10, 64); most > 0 {
		i.MemoryShare = max(i.MemoryShare, float64(used)/float64(most))
	}
}
