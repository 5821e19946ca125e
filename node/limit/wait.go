package limit

import (
	"cmp"
	"context"
	"fmt"
	"sync"
	"time"

	"github.com/drossel-dev/drossel/bucket"
	"github.com/drossel-dev/drossel/bucket/policy"
	"github.com/drossel-dev/drossel/transport/middleware"
)

// Wait is WaitN for one request.
func (l *Limiter) Wait(ctx context.Context, key string) error { return l.WaitN(ctx, key, 1) }

// WaitN blocks until n requests for a key may proceed, and counts them as Allow does. The callers in one
// process are served in order. Different processes compete for the tokens.
//
// It returns an error, and counts nothing, if ctx ends first or n exceeds the burst. If the wait would
// outlast the deadline of ctx, it returns at once with an error that wraps context.DeadlineExceeded. Other
// errors are those of Allow. With Config.FailClosed, it waits through an outage.
func (l *Limiter) WaitN(ctx context.Context, key string, n int) error {
	switch {
	case l.hasNoLimits:
		return errNoLimits
	case l.policy == "":
		return errNoPolicy
	case n < 0:
		return fmt.Errorf("%w: WaitN for %d requests, want 0 or more", policy.ErrInvalid, n)
	case n == 0:
		return ctx.Err()
	}
	req := Request{Policy: l.policy, Key: key, Cost: int64(n), NoWait: true}
	l.addRate(&req)
	return l.waiters.wait(ctx, l, req)
}

var errWaitTooLong = fmt.Errorf("the rate limit would delay the request past its deadline: %w", context.DeadlineExceeded)

// blindRetry is the delay after a denial that has no retry time.
const blindRetry = 100 * time.Millisecond

// recheckInterval is the longest sleep between two checks of a waiting caller. Meanwhile the limit may have
// been raised, reset or turned off.
const recheckInterval = 2 * time.Second

// waiters queues the callers of WaitN by key. Only the head of a queue repeats its check, so the number of
// checks grows with the rate, and not with the number of callers.
type waiters struct {
	closed <-chan struct{}
	cancel context.CancelFunc

	mu     sync.Mutex
	queues map[queueKey]*waitQueue
}

func newWaiters() *waiters {
	ctx, cancel := context.WithCancel(context.Background())
	return &waiters{closed: ctx.Done(), cancel: cancel, queues: make(map[queueKey]*waitQueue)}
}

// close ends all waits.
func (w *waiters) close() error {
	w.cancel()
	return nil
}

// A queueKey identifies the callers that wait for the same tokens.
type queueKey struct {
	policy, key string
	limit       bucket.Limit // zero for a policy
}

func queueKeyOf(req *Request) queueKey {
	k := queueKey{policy: req.Policy, key: req.Key}
	if req.Limit != nil {
		k.limit = *req.Limit
	}
	return k
}

// A waitQueue exists while callers wait for a key. waiters.mu guards tokens and emptyAt.
type waitQueue struct {
	head     chan struct{} // holds a value while a caller is the head
	capacity int64
	perToken float64 // nanoseconds to refill a token, or 0 if they do not refill evenly

	tokens  int64     // the costs of all callers
	emptyAt time.Time // when the tokens for these callers began to accrue
}

func (q *waitQueue) refillTime(tokens int64) time.Duration {
	return time.Duration(min(float64(tokens)*q.perToken, 1<<62))
}

func (w *waiters) wait(ctx context.Context, backend middleware.Checker, req Request) (err error) {
	var d Decision
	q, turn := w.join(&req, nil)
	if q == nil {
		if d, err = w.try(ctx, backend, req); err != nil || d.Allowed {
			return err
		}
		q, turn = w.join(&req, &d)
	}
	defer w.leave(q, &req)
	if isTooLate(ctx, turn) {
		return errWaitTooLong
	}
	deniedAt, delay := time.Now(), d.RetryAfter
	select {
	case q.head <- struct{}{}:
		defer func() { <-q.head }()
	case <-ctx.Done():
		return ctx.Err()
	}
	for !d.Allowed {
		if isTooLate(ctx, deniedAt.Add(delay)) {
			return errWaitTooLong
		}
		if err := w.sleepUntil(ctx, deniedAt.Add(min(delay, recheckInterval))); err != nil {
			return err
		}
		if d, err = w.try(ctx, backend, req); err != nil {
			return err
		}
		w.update(q, &req, &d)
		deniedAt, delay = time.Now(), cmp.Or(d.RetryAfter, blindRetry)
	}
	return nil
}

// try makes one check. A denial that waiting cannot end is an error.
func (w *waiters) try(ctx context.Context, backend middleware.Checker, req Request) (Decision, error) {
	sentAt := time.Now()
	d, err := backend.Check(ctx, req)
	switch {
	case err != nil:
	case d.Never:
		err = fmt.Errorf("%w: the limit never admits a cost of %d: raise its burst", policy.ErrInvalid, req.Cost)
	case d.Wait() > 0: // a client of daemons does not send NoWait, so it has taken a turn at a pacer
		if err = w.sleepUntil(ctx, time.Now().Add(d.Wait())); err != nil && !d.Degraded {
			req.Refund = true
			req.Ago = time.Since(sentAt)
			_, _ = backend.Check(context.WithoutCancel(ctx), req) // a failed refund only under-admits
		}
	}
	return d, err
}

// join adds a request to the queue of its key, and estimates its turn. Without a denial it creates no
// queue, and returns nil if the request has to be checked first.
func (w *waiters) join(req *Request, denial *Decision) (q *waitQueue, turn time.Time) {
	w.mu.Lock()
	defer w.mu.Unlock()
	q = w.queues[queueKeyOf(req)]
	if denial == nil && (q == nil || req.Cost > q.capacity) {
		return nil, turn
	}
	if q == nil {
		q = &waitQueue{head: make(chan struct{}, 1), capacity: denial.Limit}
		if denial.Refills && denial.Limit > 0 {
			q.perToken = float64(denial.Window) / float64(denial.Limit)
		}
		q.emptyAt = time.Now().Add(denial.RetryAfter - q.refillTime(req.Cost))
		w.queues[queueKeyOf(req)] = q
	}
	q.tokens += req.Cost
	return q, q.emptyAt.Add(q.refillTime(q.tokens))
}

// update notes a decision for the head of q.
func (w *waiters) update(q *waitQueue, req *Request, d *Decision) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if !d.Allowed {
		q.emptyAt = time.Now().Add(d.RetryAfter - q.refillTime(req.Cost))
		return
	}
	q.emptyAt = time.Now().Add(-q.refillTime(d.Remaining))
	if d.Remaining >= q.tokens && w.queues[queueKeyOf(req)] == q {
		delete(w.queues, queueKeyOf(req)) // there is enough for all, so new callers need not check one at a time
	}
}

func (w *waiters) leave(q *waitQueue, req *Request) {
	w.mu.Lock()
	defer w.mu.Unlock()
	q.tokens -= req.Cost
	if q.tokens == 0 && w.queues[queueKeyOf(req)] == q {
		delete(w.queues, queueKeyOf(req))
	}
}

func (w *waiters) sleepUntil(ctx context.Context, due time.Time) error {
	if isTooLate(ctx, due) {
		return errWaitTooLong
	}
	select {
	case <-time.After(time.Until(due)):
		return nil
	case <-ctx.Done():
		return ctx.Err()
	case <-w.closed:
		return fmt.Errorf("%w: the Limiter is closed", policy.ErrUnavailable)
	}
}

func isTooLate(ctx context.Context, t time.Time) bool {
	deadline, ok := ctx.Deadline()
	return ok && t.After(deadline)
}
