package api

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/drossel-dev/drossel/bucket/policy"
	"github.com/drossel-dev/drossel/transport/api/drosselv1"
)

// Wait is Check for a caller that would rather wait than be denied, as at a node: a MaxWait of 0 means policy.AnyWait, and it sleeps for the
// delay of a pacer. If the decision is Allowed the request may go at once. A caller whose ctx ends leaves the queue.
// A request whose turn would come after the deadline of ctx is denied at once.
//
// The request is first sent like any other. If one of its policies has a queue the node hands it back undecided, and it waits in a call of its own.
func (c *Client) Wait(ctx context.Context, req policy.Request) (policy.Decision, error) {
	req.MaxWait = cmp.Or(req.MaxWait, policy.AnyWait)
	d, err := c.Check(ctx, req)
	if err != nil || d.Wait() <= 0 || !req.IsTake() {
		return d, err
	}
	if d.DenyIfLate(ctx, time.Now) {
		c.returnTurn(ctx, req, &d)
		return d, nil
	}
	select {
	case <-time.After(d.Wait()):
		d.Waited, d.RetryAfter = d.Waited+d.Wait(), 0
		return d, nil
	case <-ctx.Done():
		return policy.Decision{}, ctx.Err()
	case <-c.life.Done():
		return policy.Decision{}, errClosed
	}
}

// returnTurn refunds a check whose caller cannot wait for its turn at a pacer. With an ID, the turn
// stays taken for the repetition.
func (c *Client) returnTurn(ctx context.Context, req policy.Request, d *policy.Decision) {
	if req.IsTake() && req.ID == "" && !d.Degraded {
		req.Refund, req.NoWait = true, false
		_, _ = c.Check(context.WithoutCancel(ctx), req) // a failure only admits less later
	}
}

// deferral is the answer of a node that a request might wait.
type deferral struct {
	from    *endpoint
	longest time.Duration
}

func newDeferral(from *endpoint, in *drosselv1.Deferred) *deferral {
	return &deferral{from, min(max(0, in.GetLongestWait().AsDuration()), policy.AnyWait)}
}

var (
	errDeferred = errors.New("the request might wait")
	errCrowded  = errors.New("too many requests wait")
)

// crowded is the decision of a request beyond MaxWaiting. The Fallback would admit it, just when the backend has too much to do.
func crowded(named string) policy.Decision {
	return policy.Decision{DecidedBy: policy.Local, Refusal: policy.QueueFull, Policy: named, RetryAfter: time.Second}
}

// checkWaiting sends a deferred check. It is a batch of one, because the error of an item says that nothing was charged, and that of a call does not.
func (c *Client) checkWaiting(ctx context.Context, msg *drosselv1.CheckRequest, later *deferral) (d policy.Decision, err error) {
	before, err := c.waitAt(ctx, msg, later, func(ctx context.Context, conn *grpc.ClientConn, msg *drosselv1.CheckRequest) error {
		c.counts.batches.Add(1)
		out, err := drosselv1.NewRateLimiterClient(conn).CheckBatch(ctx, &drosselv1.CheckBatchRequest{Checks: []*drosselv1.CheckRequest{msg}})
		switch {
		case err != nil && len(msg.GetRequestId()) > 0:
			return policy.ErrUnavailable
		case err != nil || len(out.GetResults()) != 1:
			return errUndecided
		}
		c.noteRefusal(later.from, nil, out.GetResults())
		d, err = read(out.GetResults()[0])
		return err
	})
	if errors.Is(err, errCrowded) {
		return crowded(msg.GetPolicy()), nil
	}
	d.Waited += before
	return d, err
}

// reserveWaiting sends a deferred reservation. It has an ID, so it may be sent again.
func (c *Client) reserveWaiting(ctx context.Context, in *drosselv1.ReserveRequest, later *deferral) (r policy.Reservation, err error) {
	before, err := c.waitAt(ctx, in.GetRequest(), later, func(ctx context.Context, conn *grpc.ClientConn, msg *drosselv1.CheckRequest) error {
		out, err := drosselv1.NewReservationsClient(conn).Reserve(ctx, &drosselv1.ReserveRequest{
			Request: msg, Begin: in.GetBegin(), Life: in.GetLife(), Known: in.GetKnown(), ReportLimits: in.GetReportLimits(),
		})
		if err != nil {
			c.noteRefusal(later.from, err, nil)
			return refusal(status.Code(err), status.Convert(err).Message())
		}
		r, err = readReservation(out)
		return err
	})
	if errors.Is(err, errCrowded) {
		return policy.Reservation{Decision: crowded(in.GetRequest().GetPolicy())}, nil
	}
	r.Waited += before
	return r, err
}

// waitingCall sends a request that may wait. Its error wraps policy.ErrUnavailable if another node may be asked.
type waitingCall func(context.Context, *grpc.ClientConn, *drosselv1.CheckRequest) error

// lateAnswer is how long an answer may take after the longest wait, beside the Deadline. Queues are long when machines are busy, and a
// refusal that is a little late must not become an admission by the Fallback.
const lateAnswer = time.Second

// waitAt has a request wait at the node that deferred it, and for the rest of its time at others if that stops. before is how long it has waited
// at nodes that did not answer.
func (c *Client) waitAt(ctx context.Context, msg *drosselv1.CheckRequest, later *deferral, call waitingCall) (before time.Duration, err error) {
	waiting, cancel := context.WithCancel(ctx) // no deadline but the caller's: protect derives the wait from it
	defer cancel()
	defer time.AfterFunc(later.longest+c.cfg.Deadline+lateAnswer, cancel).Stop()
	began := time.Now()
	for asked := []*endpoint(nil); ; before = time.Since(began) {
		e, err := c.beginWaiting(later.from, asked)
		if err != nil {
			return 0, err
		}
		asked, later.from = append(asked, e), e
		rest := proto.CloneOf(msg)
		rest.MaxWait = durationpb.New(max(0, later.longest-before))
		err = e.lines.use(func(conn *grpc.ClientConn) error { return call(waiting, conn, rest) })
		c.endWaiting(e)
		switch {
		case err == nil:
			return before, nil
		case hasEnded(ctx) || waiting.Err() != nil || c.life.Err() != nil:
			return 0, c.unanswered(ctx, later.longest, nil)
		case !errors.Is(err, policy.ErrUnavailable):
			return 0, err
		}
	}
}

// hasEnded says whether ctx has ended. A node may notice its deadline before the timer here does.
func hasEnded(ctx context.Context) bool {
	if at, ok := ctx.Deadline(); ok && !time.Now().Before(at) {
		<-ctx.Done()
	}
	return ctx.Err() != nil
}

// beginWaiting returns an endpoint that was not asked yet: the preferred one, else one that does not rest if there is one.
func (c *Client) beginWaiting(preferred *endpoint, asked []*endpoint) (*endpoint, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	switch {
	case c.closed:
		return nil, errClosed
	case c.waiting >= c.cfg.MaxWaiting:
		return nil, errCrowded
	}
	var best *endpoint
	for i := range c.endpoints {
		e := c.endpoints[(c.turn+i)%len(c.endpoints)]
		if e.ready && !slices.Contains(asked, e) && (best == nil || e == preferred || best != preferred && e.rest < best.rest) {
			best = e
		}
	}
	if best == nil {
		return nil, errUndecided
	}
	c.waiting++
	best.reserving++
	return best, nil
}

// endWaiting ends a call that might wait. How long it took says nothing about the health of the node.
func (c *Client) endWaiting(e *endpoint) {
	c.mu.Lock()
	c.waiting--
	e.reserving--
	c.endLocked(e, nil, false)
}
