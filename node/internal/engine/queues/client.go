package queues

import (
	"context"
	"errors"
	"math/rand/v2"
	"sync"
	"time"

	"github.com/drossel-dev/drossel/bucket"
	"github.com/drossel-dev/drossel/node/internal/cluster"
	"github.com/drossel-dev/drossel/node/internal/table"
	"github.com/drossel-dev/drossel/transport/peer/protocol"
)

const (
	// takeoverTimeout is how long a request waits for a new owner before the fallback decides.
	// The cluster's TakeoverSlack is added to it.
	takeoverTimeout = time.Second
	// retryInterval is how soon a request is sent again after TurnMoved, which comes from a node that
	// is about to own the key or has just stopped owning it.
	retryInterval = 20 * time.Millisecond
	// RecheckInterval is how often a waiting request calls Request.Outdated.
	RecheckInterval = 250 * time.Millisecond
)

// ErrOutdated means that a request has left its queue, because the key has got other limits.
var ErrOutdated = errors.New("the limits of the key have changed")

// A link leads to a Server, which keeps the entries for as long as Client.route returns the same link.
// Send does not block, but may call Client.receive.
type link interface {
	Send(t protocol.QueueRequest, g *table.Group)
}

// A Client keeps this node's requests in the queues of their keys, and follows the keys to new owners.
// All methods are safe for concurrent use.
type Client struct {
	cl          *cluster.Cluster
	local       *loopback
	wake        chan struct{} // wakes maintainCalls
	uncontended keyCache
	contended   keyCache

	// sendMu is held while sending a message about a call in flight, so that the end of the call is
	// the last message that its owner receives.
	sendMu sync.Mutex
	ends   []sentEnd // the oldest first; sendMu guards it

	mu       sync.Mutex          // never held while sending; guards the following
	requests map[uint64]*Request // by number
	backends map[bucket.ID]*backendState
	refusals refusalCache
}

// Wait blocks until r is granted or refused, and sets r.Number. The request has been waiting from
// since, and may wait up to until; both are on the timer clock. After TurnGiven, the caller must call
// End.
//
// If no owner has replied, answered is false. The verdict is then that of the fallback for a
// protected backend, and TurnMoved for other keys. The error is ErrOutdated or that of ctx.
func (c *Client) Wait(
	ctx context.Context, r *Request, since, until time.Duration,
) (turn protocol.Turn, answered bool, err error) {
	r.Number = max(rand.Uint64(), 1)
	r.Patience = max(until-c.cl.Elapsed(), 0)
	r.replies = make(chan protocol.Turn, 1)
	if refusal, refused := c.register(r); refused {
		return refusal, true, nil
	}
	turn, answered, err = c.awaitReply(ctx, r, since, until)
	if !answered && turn.Verdict != protocol.TurnGiven {
		c.move(r, nil)
		if err == nil && r.Kind == protocol.ForBackend {
			turn = c.fallback(r)
		}
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	switch {
	case turn.Verdict != protocol.TurnGiven:
		delete(c.requests, r.Number)
		c.refusals.add(r, turn, c.cl.Now())
	case r.Kind == protocol.ForBackend:
		c.trackCall(r, r.Life)
	}
	return turn, answered, err
}

// register adds r to c.requests, unless a cached refusal applies to it.
func (c *Client) register(r *Request) (refusal protocol.Turn, refused bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	refusal, refused = c.refusals.get(r, c.cl.Now())
	switch {
	case !refused:
		c.requests[r.Number] = r
	case r.Kind == protocol.ForBackend:
		c.backend(r.ID).refused++
	}
	return refusal, refused
}

// awaitReply sends r to the owner of its key, and again to each new owner, until one replies. While a
// protected backend has no owner, the fallback may grant r.
func (c *Client) awaitReply(
	ctx context.Context, r *Request, since, until time.Duration,
) (turn protocol.Turn, answered bool, err error) {
	unanswered := protocol.Turn{Verdict: protocol.TurnMoved}
	timer := time.NewTimer(never)
	defer timer.Stop()
	var (
		waitEnds      = max(until, c.cl.Elapsed())
		replyDeadline = min(waitEnds+c.cl.OwnerTimeout(ctx, c.cl.Elapsed()), max(waitEnds, c.cl.CallerUntil(ctx)))
		ownerDeadline = c.cl.Elapsed() + takeoverTimeout // applies while there is no owner
		slack         time.Duration                      // the highest so far, because it drops just before the takeover
		sentTo        link
		sentAt        time.Duration
		retryAt       time.Duration // nothing is sent before
	)
	for {
		changed := c.cl.Changed()
		owner := c.route(r.ID)
		now := c.cl.Elapsed()
		if sentTo != nil && now-sentAt > takeoverTimeout/4 { // no prompt TurnMoved, so r was queued there
			ownerDeadline = now + takeoverTimeout
		}
		slack = max(slack, c.cl.TakeoverSlack())
		if now < retryAt {
			owner = nil
		}
		if owner != sentTo {
			r.Waited, r.Patience = now-since, max(until-now, 0)
			sentTo, sentAt = owner, now
			c.move(r, owner)
		}
		next := replyDeadline
		if owner == nil {
			if r.Kind == protocol.ForBackend && c.fallback(r).Verdict == protocol.TurnGiven {
				return protocol.Turn{Verdict: protocol.TurnGiven}, false, nil
			}
			if now >= min(until, ownerDeadline+slack) || !c.cl.Dynamic() || c.cl.Outcast() {
				return unanswered, false, nil
			}
			next = min(until, now+retryInterval)
		}
		recheck := r.Outdated != nil && now+RecheckInterval < min(next, until)
		if recheck {
			next = now + RecheckInterval
		}
		timer.Reset(max(next-now, 1))
		select {
		case turn := <-r.replies:
			if turn.Verdict == protocol.TurnGiven || turn.Verdict == protocol.TurnRefused {
				return turn, true, nil
			}
			retryAt = c.cl.Elapsed() + retryInterval
		case <-timer.C:
			if recheck && r.Outdated() {
				return unanswered, false, ErrOutdated
			}
			if next == replyDeadline && len(r.replies) == 0 {
				return unanswered, false, nil
			}
		case <-changed:
		case <-c.cl.Life().Done():
			return unanswered, false, nil
		case <-ctx.Done():
			return unanswered, false, ctx.Err()
		}
	}
}

// route returns the link to the owner of a key. It is nil if the owner is unreachable, or too old to
// have queues.
func (c *Client) route(id bucket.ID) link {
	if c.cl.Outcast() {
		return nil
	}
	v, part := c.cl.View(), c.cl.PartitionOf(id)
	if v.Owns(part) {
		return c.local
	}
	if peer := v.Link(part); peer != nil {
		if l := peer.QueueOutbox(); l != nil {
			return l
		}
	}
	return nil
}

// move sends r on a link, unless that is nil, and withdraws it from any other Server that has it.
func (c *Client) move(r *Request, to link) {
	c.mu.Lock()
	from := r.link
	r.link = to
	if len(r.replies) > 0 { // it answers an earlier message
		<-r.replies
	}
	msg := r.QueueRequest
	if b := c.backends[r.ID]; b != nil && to != nil {
		msg.Learned, msg.Refused = b.learned, b.refused
		b.refused = 0
	}
	if r.inFlight() {
		msg.Op, msg.Life = protocol.QueueRunning, max(r.expires-c.cl.Elapsed(), 0)
	}
	c.mu.Unlock()
	if from != nil && from != to {
		from.Send(protocol.QueueRequest{Op: protocol.QueueLeft, ID: r.ID, Number: r.Number}, nil)
	}
	if to != nil {
		to.Send(msg, r.Group)
	}
}

// receive handles a message from a Server. It does not block.
func (c *Client) receive(from link, turn protocol.Turn) {
	if turn.Verdict == protocol.TurnsNeeded {
		c.uncontended.markContended(turn.Number, c.cl.Elapsed())
		return
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	r := c.requests[turn.Number]
	if r == nil || r.link != from {
		return
	}
	if turn.Learned.Limit > 0 {
		c.backend(r.ID).learned = turn.Learned
	}
	switch {
	case turn.Verdict == protocol.TurnMoved:
		r.link = nil
	case turn.Verdict == protocol.TurnEnded && r.inFlight():
		r.link, r.expires = nil, 1 // long ago, so maintainCalls removes it
	}
	select {
	case r.replies <- turn:
	default:
	}
}

// End reports to the owner of a key how a grant has ended: with QueueLeft, QueueDone, QueueFailed
// or QueueAbandoned. Any node may end the call of a protected backend, and more than once.
func (c *Client) End(id bucket.ID, number uint64, how protocol.QueueOp) {
	c.sendMu.Lock()
	defer c.sendMu.Unlock()
	end := protocol.QueueRequest{Op: how, ID: id, Number: number}
	owner := c.route(id)
	var holder link
	c.mu.Lock()
	if r := c.requests[number]; r != nil {
		holder = r.link
		c.remove(r)
	}
	c.mu.Unlock()
	if holder != nil {
		holder.Send(end, nil)
	}
	if holder != nil && holder == owner {
		return
	}
	// Another node may have begun or extended the call, and keeps its slot until the owner reports the end.
	if owner != nil {
		owner.Send(end, nil)
	}
	c.rememberEnd(end, owner)
}

// remove forgets a granted request. c.sendMu and c.mu are held.
func (c *Client) remove(r *Request) {
	delete(c.requests, r.Number)
	if r.inFlight() {
		c.backend(r.ID).calls--
		r.Group.Release()
	}
}

// Len returns the number of requests that wait or hold a grant.
func (c *Client) Len() int {
	c.mu.Lock()
	defer c.mu.Unlock()
	return len(c.requests)
}
