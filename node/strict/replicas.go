package strict

import (
	"context"
	"crypto/sha1"
	"encoding/hex"
	"errors"
	"fmt"
	"time"

	"github.com/redis/rueidis"

	"github.com/drossel-dev/drossel/bucket/redis"
)

// errReplicas means that WAIT did not reach the required number of replicas.
var errReplicas = errors.New("too few replicas acknowledged the write in time")

var scriptSHA = func() string {
	sum := sha1.Sum([]byte(redis.Script))
	return hex.EncodeToString(sum[:])
}()

// runReplicated runs the script and waits for replicas to acknowledge it. It uses a dedicated
// connection, because WAIT would block other calls.
func (e *endpoint) runReplicated(
	ctx context.Context, deadline time.Time, c rueidis.Client, a *redis.Ask, unix int64,
) (reply []int64, err error) {
	for range 2 {
		err = c.Dedicated(func(d rueidis.DedicatedClient) (err error) {
			reply, err = e.evalAndWait(ctx, deadline, d, a, unix)
			return err
		})
		if err == nil || KindOf(err) != Cluster {
			break
		}
		// The slot has moved, so nothing was applied. A command on the shared connection follows
		// the redirect and updates the slot map.
		c.Do(ctx, c.B().Exists().Key(a.Key()).Build())
	}
	return reply, err
}

func (e *endpoint) evalAndWait(
	ctx context.Context, deadline time.Time, d rueidis.DedicatedClient, a *redis.Ask, unix int64,
) ([]int64, error) {
	key, args := a.Key(), a.AppendArgs(nil, unix)
	reply, err := d.Do(ctx, d.B().Evalsha().Sha1(scriptSHA).Numkeys(1).Key(key).Arg(args...).Build()).AsIntSlice()
	if redisErr, ok := rueidis.IsRedisErr(err); ok && redisErr.IsNoScript() {
		reply, err = d.Do(ctx, d.B().Eval().Script(redis.Script).Numkeys(1).Key(key).Arg(args...).Build()).AsIntSlice()
	}
	if err != nil {
		return nil, err
	}
	timeout := time.Second
	if !deadline.IsZero() { // stop a little early, so that the result still reaches the caller
		timeout = time.Until(deadline) - waitMargin
	}
	timeout = e.replicas.timeout(a.Replicas, timeout)
	waitCtx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	wait := d.B().Wait().Numreplicas(int64(a.Replicas)).Timeout(max(1, int64(timeout/time.Millisecond))).Build()
	acks, err := d.Do(waitCtx, wait).AsInt64()
	enough := err == nil && acks >= int64(a.Replicas)
	// An idle Redis notices the timeout of WAIT late, so waitCtx enforces it.
	switch changed := e.replicas.record(a.Replicas, enough, timeout); {
	case changed && enough:
		e.log.Info("redis has enough replicas again", "wait_replicas", a.Replicas)
	case changed:
		e.log.Warn("too few redis replicas acknowledge writes: limits with wait_replicas use their fallbacks; "+
			"start the replicas, or lower wait_replicas", "policy", a.Policy, "wait_replicas", a.Replicas)
	}
	if !enough && !isDenial(a, reply) {
		return nil, fmt.Errorf("%w: %d of %d", errReplicas, acks, a.Replicas)
	}
	return reply, nil
}

// isDenial reports whether the master has denied a request. That needs no replica, and the fallback would
// admit beyond the limit.
func isDenial(a *redis.Ask, reply []int64) bool {
	r, err := a.Read(reply)
	return err == nil && a.Do != redis.Debit && !r.Gone && !r.Aliased && !r.Decision.Allowed
}

// waitMargin is how long before the caller's deadline WAIT gives up.
const waitMargin = time.Millisecond
