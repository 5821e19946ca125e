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

// A call that could not be made, or that has failed, is repeated after minPause, and each time after twice as long, up to maxPause.
const minPause, maxPause = time.Millisecond, 250 * time.Millisecond

// attempts are what is known of a call that counts once, however often it comes and at whichever node.
type attempts struct {
	asked    map[*endpoint]int  // how often
	underWay map[*endpoint]bool // whose answer is still to come
	refusing map[*endpoint]bool // that will not answer, however often they are asked
	cause    error              // why the last of them has not answered
}

// result is what an endpoint has answered.
type result[T any] struct {
	from *endpoint
	out  T
	err  error
}

// untilAnswered asks one node after the other until one has answered, for a time at most. One that is late may still answer while the next is asked. The first
// answer that is final counts. One that is not, a refusal, counts only when nobody else is asked any more: another node may have admitted the same call.
//
// The error is that of a wrong request, that of ctx, or wraps errUndecided.
func untilAnswered[T any](
	ctx context.Context, c *Client, within time.Duration, ask func(context.Context, *endpoint) (T, error), isFinal func(T) bool,
) (answer T, err error) {
	c.counts.reservations.Add(1)
	if err := ctx.Err(); err != nil {
		return answer, err
	}
	asking, cancel := context.WithTimeout(ctx, within)
	defer cancel()
	defer context.AfterFunc(c.life, cancel)()
	made := &attempts{map[*endpoint]int{}, map[*endpoint]bool{}, map[*endpoint]bool{}, nil}
	results := make(chan result[T])
	refused, pause, patience := false, minPause, c.cfg.Deadline/2
	next := time.NewTimer(0)
	defer next.Stop()
	for {
		select {
		case <-next.C:
			switch {
			case c.askNext(made, func(e *endpoint) {
				begun := time.Now()
				out, err := ask(asking, e)
				hasLeft := errors.Is(ctx.Err(), context.Canceled)
				c.endReserving(e, err, isLate(err) && !hasLeft && time.Since(begun) >= c.cfg.Deadline/2)
				select {
				case results <- result[T]{e, out, err}:
				case <-asking.Done():
				}
			}):
				next.Reset(patience)
				patience *= 2
			case made.isHopeless(c):
				return answer, fmt.Errorf("%w: %w", errUndecided, made.cause)
			default:
				next.Reset(pause)
				pause = min(2*pause, maxPause)
			}
		case r := <-results:
			delete(made.underWay, r.from)
			wrong := made.note(r.from, r.err)
			switch {
			case r.err == nil && isFinal(r.out), wrong != nil:
				return r.out, wrong
			case r.err == nil:
				answer, refused = r.out, true
				next.Stop()
			case !refused:
				next.Reset(pause)
				pause = min(2*pause, maxPause)
			}
			if refused && len(made.underWay) == 0 {
				return answer, nil
			}
		case <-asking.Done():
			if refused {
				return answer, nil
			}
			return answer, c.unanswered(ctx, within, made.cause)
		}
	}
}

// unanswered returns why a call has no answer whose time is over.
func (c *Client) unanswered(ctx context.Context, within time.Duration, cause error) error {
	switch {
	case ctx.Err() != nil:
		return ctx.Err()
	case c.life.Err() != nil:
		return errClosed
	case cause != nil:
		return fmt.Errorf("%w within %v: %w", errUndecided, within, cause)
	}
	return fmt.Errorf("%w within %v", errUndecided, within)
}

// note takes in why an endpoint has not answered, if it has not. It returns the error if the call itself is wrong, which any node would say.
func (a *attempts) note(e *endpoint, err error) error {
	if err == nil {
		return nil
	}
	s := status.Convert(err)
	a.cause = errors.New(s.Message())
	switch s.Code() {
	case codes.InvalidArgument, codes.NotFound:
		return refusal(s.Code(), s.Message())
	case codes.Unavailable, codes.DeadlineExceeded, codes.Canceled:
	default:
		a.refusing[e] = true
	}
	return nil
}

// isHopeless says whether all nodes there are refuse to answer.
func (a *attempts) isHopeless(c *Client) bool {
	if len(a.refusing) == 0 {
		return false
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, e := range c.endpoints {
		if !a.refusing[e] {
			return false
		}
	}
	return true
}

// askNext has the endpoint asked that was asked least; of several one that does not rest, and the next in turn. It returns false if there is none.
func (c *Client) askNext(a *attempts, ask func(e *endpoint)) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.closed {
		return false
	}
	best, least, now := 0, math.MaxInt, time.Now()
	for i := range c.endpoints {
		e := c.endpoints[(c.turn+i)%len(c.endpoints)]
		if !e.ready || a.underWay[e] || a.refusing[e] {
			continue
		}
		asked := 2 * a.asked[e]
		if e.rest > 0 && now.Before(e.restsTo) {
			asked++
		}
		if asked < least {
			best, least = i, asked
		}
	}
	if least == math.MaxInt {
		return false
	}
	e := c.endpoints[(c.turn+best)%len(c.endpoints)]
	c.turn += best + 1
	if len(a.asked) > 0 {
		c.counts.repeats.Add(1)
	}
	a.asked[e]++
	a.underWay[e] = true
	e.reserving++
	c.work.Go(func() { ask(e) }) // ends with the answer, or when nobody waits for it
	return true
}

// endReserving notes how a call about a reservation went. An endpoint that was late rests; one that was not asked for long enough may or may not be well.
func (c *Client) endReserving(e *endpoint, err error, wasLate bool) {
	c.noteRefusal(e, err, nil)
	c.mu.Lock()
	e.reserving--
	rests := false
	if wasLate || !isLate(err) {
		rests = e.rests(time.Now(), err, false)
	}
	c.endLocked(e, err, rests)
}
