package api

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"
	"unicode/utf8"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/drossel-dev/drossel/bucket/policy"
	"github.com/drossel-dev/drossel/transport/api/drosselv1"
	"github.com/drossel-dev/drossel/transport/door"
	"github.com/drossel-dev/drossel/transport/internal/sleep"
)

const (
	// resetTimeout exceeds the time for which a node waits for an unreachable owner.
	resetTimeout = 10 * time.Second
	// resetAttempts is how many nodes are asked, if they are unavailable or too old.
	resetAttempts = 3
)

// Reset clears the usage of a key, like a node's Reset, and this client's own leases and cached denials of
// it. Other clients repeat a denial for up to a second. The access token needs the role admin or the
// permission to reset.
//
// The Fallback does not apply. The error wraps policy.ErrInvalid, policy.ErrUnknownPolicy,
// door.ErrUnauthenticated or door.ErrForbidden if nothing was done. It wraps policy.ErrUnavailable if some
// usage may remain.
func (c *Client) Reset(ctx context.Context, req policy.ResetRequest) (policy.ResetResult, error) {
	check := req.Request()
	key, err := requestToProto(&check)
	if err == nil && !utf8.ValidString(req.Name) {
		err = fmt.Errorf("%w: Name is not UTF-8", policy.ErrInvalid)
	}
	if err != nil {
		return policy.ResetResult{}, err
	}
	c.endLeasesOf(&check) // first, so that what they have spent is reported and then cleared
	defer c.denials.forgetKey(&check)
	defer c.endLeasesOf(&check)
	in := &drosselv1.ResetRequest{
		Policy: key.Policy, Key: key.Key, Parts: key.Parts, Attributes: key.Attributes, Name: req.Name, Inline: req.Inline,
	}
	var out *drosselv1.ResetResponse
	err = c.change(ctx, "reset", func(ctx context.Context, e *endpoint) (err error) {
		out, err = e.resets.Reset(ctx, in)
		return err
	})
	return policy.ResetResult{Cleared: out.GetCleared()}, err
}

// A changeCall sends a reset or a pause to one node.
type changeCall func(context.Context, *endpoint) error

// change makes a call, and converts its error. verb names the call.
func (c *Client) change(ctx context.Context, verb string, call changeCall) error {
	err := c.sendChange(ctx, call)
	switch {
	case err == nil:
		return nil
	case ctx.Err() != nil:
		err = ctx.Err()
	case c.ctx.Err() != nil:
		err = errClosed
	default:
		err = changeError(verb, status.Convert(err))
	}
	c.counts.errors.Add(1)
	return err
}

// sendChange asks one node at a time. It does not hedge, because a second reset would clear later usage.
func (c *Client) sendChange(ctx context.Context, call changeCall) (err error) {
	ctx, cancel := context.WithTimeout(ctx, resetTimeout+c.lag.slack(time.Now()))
	defer cancel()
	defer context.AfterFunc(c.ctx, cancel)()
	tries := newAttempts()
	err = errors.New("no node is connected")
	delays := retryDelays()
	for asked := 0; asked < resetAttempts && ctx.Err() == nil; {
		done := make(chan *endpoint, 1)
		if c.startAttempt(tries, func(e *endpoint) {
			err = call(ctx, e)
			c.endAttempt(e, nil, false) // a reset may fail or be slow at a node that answers checks
			done <- e
		}) {
			delete(tries.inFlight, <-done)
			if code := status.Code(err); code != codes.Unavailable && code != codes.Unimplemented {
				break
			}
			asked++
		}
		select {
		case <-ctx.Done():
		case <-time.After(delays.NextBackOff()):
		}
	}
	return err
}

func changeError(verb string, s *status.Status) error {
	switch s.Code() {
	case codes.InvalidArgument, codes.NotFound, codes.Unavailable:
		return errorFromStatus(s.Code(), s.Message())
	case codes.Unauthenticated:
		return policy.ErrorFromText(door.ErrUnauthenticated, s.Message())
	case codes.PermissionDenied:
		return policy.ErrorFromText(door.ErrForbidden, s.Message())
	case codes.Unimplemented:
		return fmt.Errorf("%w: the node does not implement the %s: add grpc to its --apis", policy.ErrUnavailable, verb)
	}
	return fmt.Errorf("%w: the %s was not confirmed: %s", policy.ErrUnavailable, verb, s.Message())
}

// endLeasesOf ends the lease entries that may be about the key of req. Only nodes know how a policy builds
// its key, so that is every entry that has a value in common with req.
func (c *Client) endLeasesOf(req *policy.Request) {
	if c.leases.count.Load() == 0 {
		return
	}
	values := keyValues(req)
	for _, found := range c.leases.byHash.Range {
		entry := found.(*leaseEntry)
		shares := slices.ContainsFunc(keyValues(&entry.check), func(v string) bool { return slices.Contains(values, v) })
		if shares || len(values) == 0 && (entry.check.Policy == req.Policy || entry.check.Policy == "") {
			entry.end() // the next tick returns its tokens
		}
	}
}

// keyValues returns the values from which a policy may build the key of req.
func keyValues(req *policy.Request) []string {
	values := slices.AppendSeq(slices.Clone(req.Parts), maps.Values(req.Attributes))
	if req.Key != "" {
		values = append(values, req.Key)
	}
	return values
}

// Pause has all nodes deny a key for d, like a node's Pause, and returns the rest of its pause. The Fallback
// does not apply, and the errors are those of Reset.
func (c *Client) Pause(ctx context.Context, req policy.Request, d time.Duration) (time.Duration, error) {
	key, err := requestToProto(&req)
	if err != nil {
		return 0, err
	}
	in := &drosselv1.PauseRequest{
		Policy: key.Policy, Key: key.Key, Parts: key.Parts, Attributes: key.Attributes, Limit: key.Limit,
		Duration: durationpb.New(d),
	}
	var out *drosselv1.PauseResponse
	err = c.change(ctx, "pause", func(ctx context.Context, e *endpoint) (err error) {
		out, err = e.pauses.Pause(ctx, in)
		return err
	})
	return out.GetPausedFor().AsDuration(), err
}

// awaitResume repeats a check of an inline limit that a pause has denied with d, for as long as it may wait.
// Such a limit has no queue, so the node does not defer the check.
func (c *Client) awaitResume(ctx context.Context, req policy.Request, d policy.Decision) (_ policy.Decision, err error) {
	begun := time.Now()
	deadline := begun.Add(req.MaxWait)
	if own, ok := ctx.Deadline(); ok && own.Before(deadline) {
		deadline = own
	}
	for err == nil && !d.Allowed && d.RetryAfter > 0 && d.RetryAfter < time.Until(deadline) {
		if err := sleep.For(ctx, min(d.RetryAfter, time.Second)); err != nil { // a reset may lift the pause
			return policy.Decision{}, err
		}
		d, err = c.Check(ctx, req)
		d.Waited = time.Since(begun)
	}
	return d, err
}
