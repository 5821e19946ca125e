package api

import (
	"context"
	"errors"
	"fmt"
	"math"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
)

// A call that fails or cannot be sent is retried with exponential backoff, from minRetryDelay to
// maxRetryDelay.
const minRetryDelay, maxRetryDelay = time.Millisecond, 250 * time.Millisecond

// attempts tracks the attempts of one idempotent call.
type attempts struct {
	count    map[*endpoint]int  // attempts per endpoint
	inFlight map[*endpoint]bool // endpoints with an attempt in flight
	rejected map[*endpoint]bool // endpoints that failed permanently, and are not retried
	cause    error              // the most recent failure

	isNewWork bool // the call is a new reservation, which busy nodes are spared
	shed      int  // attempts that busy nodes have refused
}

func newAttempts() *attempts {
	return &attempts{count: map[*endpoint]int{}, inFlight: map[*endpoint]bool{}, rejected: map[*endpoint]bool{}}
}

// attemptResult is the outcome of one attempt.
type attemptResult[T any] struct {
	from *endpoint
	out  T
	err  error
}

// hedge runs an idempotent call on one node after another, until a node answers or timeout passes.
// A slow attempt stays in flight while the next one starts. The first response for which isFinal is
// true wins. Any other response, such as a denial, is returned only when no attempt is left in
// flight, because another node may have admitted the same call.
//
// The error is that of an invalid request, that of ctx, or errClosed, or it wraps errUndecided.
func hedge[T any](
	ctx context.Context, c *Client, timeout timeout, tries *attempts,
	call func(context.Context, *endpoint) (T, error), isFinal func(T) bool,
) (answer T, err error) {
	c.counts.reservations.Add(1)
	if err := ctx.Err(); err != nil {
		return answer, err
	}
	deadline := timeout.from(ctx, time.Now())
	callCtx, cancel := c.lag.until(ctx, deadline)
	defer cancel()
	defer context.AfterFunc(c.ctx, cancel)()
	results := make(chan attemptResult[T])
	denied := false
	retryDelay := minRetryDelay
	slow := (c.cfg.Deadline + c.slack(time.Now())) / 2
	hedgeDelay := slow
	next := time.NewTimer(0)
	defer next.Stop()
	for {
		select {
		case <-next.C:
			switch {
			case c.startAttempt(tries, func(e *endpoint) {
				start := time.Now()
				out, err := call(c.lag.announce(callCtx, deadline), e)
				cancelled := errors.Is(ctx.Err(), context.Canceled)
				c.endAttempt(e, err, isTimeout(err) && !cancelled && time.Since(start) >= slow)
				select {
				case results <- attemptResult[T]{e, out, err}:
				case <-callCtx.Done():
				}
			}):
				next.Reset(hedgeDelay)
				hedgeDelay *= 2
			case tries.allRejected(c):
				return answer, fmt.Errorf("%w: %w", errUndecided, tries.cause)
			case c.sparesAll(tries):
				return answer, fmt.Errorf("%w: %w", errUndecided, errNodesBusy)
			default:
				next.Reset(retryDelay)
				retryDelay = min(2*retryDelay, maxRetryDelay)
			}
		case r := <-results:
			delete(tries.inFlight, r.from)
			invalid := tries.record(r.from, r.err)
			switch {
			case r.err == nil && isFinal(r.out), invalid != nil:
				return r.out, invalid
			case r.err == nil:
				answer, denied = r.out, true
				next.Stop()
			case !denied:
				next.Reset(retryDelay)
				retryDelay = min(2*retryDelay, maxRetryDelay)
			}
			if denied && len(tries.inFlight) == 0 {
				return answer, nil
			}
		case <-callCtx.Done():
			if denied {
				return answer, nil
			}
			return answer, c.timeoutError(ctx, timeout.length, tries.cause)
		}
	}
}

// timeoutError returns the error for a call that ended without a response. cause may be nil.
func (c *Client) timeoutError(ctx context.Context, timeout time.Duration, cause error) error {
	switch {
	case isDone(ctx):
		return ctx.Err()
	case c.ctx.Err() != nil:
		return errClosed
	case cause != nil:
		return fmt.Errorf("%w within %v: %w", errUndecided, timeout, cause)
	}
	return fmt.Errorf("%w within %v", errUndecided, timeout)
}

// record notes the outcome of an attempt. It returns an error only if the request itself is
// invalid, in which case every node would reject it.
func (a *attempts) record(e *endpoint, err error) error {
	if err == nil {
		return nil
	}
	s := status.Convert(err)
	a.cause = errors.New(s.Message())
	if isBusyStatus(err) {
		a.shed++
	}
	switch s.Code() {
	case codes.InvalidArgument, codes.NotFound:
		return errorFromStatus(s.Code(), s.Message())
	case codes.Unavailable, codes.DeadlineExceeded, codes.Canceled:
	default:
		a.rejected[e] = true
	}
	return nil
}

// allRejected reports whether every endpoint has failed permanently.
func (a *attempts) allRejected(c *Client) bool {
	if len(a.rejected) == 0 {
		return false
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, e := range c.endpoints {
		if !a.rejected[e] {
			return false
		}
	}
	return true
}

// startAttempt runs call in a new goroutine on the endpoint with the fewest attempts. Ties go to
// endpoints that are not backing off, and then round-robin. It returns false if no endpoint is
// available.
func (c *Client) startAttempt(a *attempts, call func(e *endpoint)) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.closed {
		return false
	}
	best := 0
	bestScore := math.MaxInt
	now := time.Now()
	for i := range c.endpoints {
		e := c.endpoints[(c.next+i)%len(c.endpoints)]
		if !e.ready || a.inFlight[e] || a.rejected[e] || c.sparesLocked(e, a, now) {
			continue
		}
		score := 2 * a.count[e]
		if e.backoff > 0 && now.Before(e.backoffUntil) {
			score++
		}
		if score < bestScore {
			best, bestScore = i, score
		}
	}
	if bestScore == math.MaxInt {
		return false
	}
	e := c.endpoints[(c.next+best)%len(c.endpoints)]
	c.next += best + 1
	if len(a.count) > 0 {
		c.counts.repeats.Add(1)
	}
	a.count[e]++
	a.inFlight[e] = true
	e.callsInFlight++
	c.wg.Go(func() { call(e) }) // returns when the RPC ends or hedge returns
	return true
}

// endAttempt records the outcome of an attempt. If timedOut is set, the endpoint backs off. An
// attempt that was cancelled too early to count as a timeout leaves the backoff unchanged.
func (c *Client) endAttempt(e *endpoint, err error, timedOut bool) {
	c.logRejection(e, err, nil)
	c.mu.Lock()
	e.callsInFlight--
	if isBusyStatus(err) {
		e.busyAt = time.Now()
	}
	if timedOut {
		e.countTimeout(time.Now())
	}
	backingOff := false
	if timedOut || !isTimeout(err) {
		backingOff = e.updateBackoff(time.Now(), err, false)
	}
	c.endCallAndUnlock(e, err, backingOff)
}
