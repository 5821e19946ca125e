package node

import (
	"context"
	"sync"
	"time"

	"github.com/drossel-dev/drossel/node/internal/peers"
	"github.com/drossel-dev/drossel/node/internal/reservations"
	"github.com/drossel-dev/drossel/node/internal/rules"
	"github.com/drossel-dev/drossel/transport"
)

// sayAll tells the owners of all keys something, at the same time, and waits for their answers. The error is that of ctx.
func (n *Node) sayAll(ctx context.Context, words []said) (answers []transport.Answer, err error) {
	if len(words) == 1 { // nearly always
		until, _ := n.until(ctx)
		return []transport.Answer{n.sayByOwnLimits(ctx, &words[0], until)}, ctx.Err()
	}
	return n.sayAtOnce(ctx, words)
}

func (n *Node) sayAtOnce(ctx context.Context, words []said) (answers []transport.Answer, err error) {
	answers = make([]transport.Answer, len(words))
	if len(words) == 0 {
		return answers, nil
	}
	until, _ := n.until(ctx)
	var others sync.WaitGroup
	for i := 1; i < len(words); i++ {
		others.Go(func() { answers[i] = n.sayByOwnLimits(ctx, &words[i], until) })
	}
	answers[0] = n.sayByOwnLimits(ctx, &words[0], until)
	others.Wait()
	return answers, ctx.Err()
}

// sayByOwnLimits says a word, and says it again with the limits that its key has of its own if the owner answers with these.
func (n *Node) sayByOwnLimits(ctx context.Context, w *said, until time.Duration) transport.Answer {
	a := n.sayPaid(ctx, w, until)
	if a.Status != transport.OtherLimits || w.part != rules.Enforced || a.Entry == "" {
		return a
	}
	own, err := w.plan.Rule.Override(a.Entry, w.plan)
	if err != nil {
		return a
	}
	if own == nil { // nothing limits the key any more
		w.here = true
		return a
	}
	w.plan = own.OnDay(w.reserved.Variant.Day)
	w.Group = w.plan.Group
	return n.sayPaid(ctx, w, until)
}

// say tells the owner of a key something, and waits for the answer at most until the given time. Without one the status is transport.Unreachable.
func (n *Node) say(ctx context.Context, w *reservations.Word, until time.Duration) (a transport.Answer) {
	if w.Store != nil {
		return n.sayToRedis(ctx, w)
	}
	if n.owns(w.Partition) { // without more than it needs
		if a = n.bookHere(w.ID, w.Partition, w.Group, n.saidNow(w), w.Cost, w.Each); a.Status != transport.NotOwner {
			return a
		}
	}
	for {
		turn := n.routesChanged.wait()
		v := n.view.Load()
		if v.owner(w.Partition) == v.self {
			a = n.bookHere(w.ID, w.Partition, w.Group, n.saidNow(w), w.Cost, w.Each)
		} else {
			a = n.sayElsewhere(ctx, v.link(v.owner(w.Partition)), w, until)
		}
		if a.Status != transport.NotOwner && a.Status != transport.Unreachable {
			return a
		}
		if !n.worthWaiting(v, w.Partition, until) || n.await(ctx, turn, until) != nil {
			return transport.Answer{Status: transport.Unreachable}
		}
	}
}

func (n *Node) sayElsewhere(ctx context.Context, l *peers.Peer, w *reservations.Word, until time.Duration) transport.Answer {
	answered := make(chan transport.Answer, 1)
	n.tellPeer(l, w, until, func(a transport.Answer) { answered <- a })
	select {
	case a := <-answered:
		return a
	case <-ctx.Done():
		return transport.Answer{Status: transport.Unreachable}
	}
}

// tellPeer sends a word. done is called once, and must not block.
func (n *Node) tellPeer(l *peers.Peer, w *reservations.Word, until time.Duration, done func(transport.Answer)) {
	c := n.peers.NewCall()
	c.Group, c.Begun, c.Expires = w.Group, n.elapsed(), until
	c.Check = transport.Check{ID: w.ID, Cost: w.Cost, Costs: w.Each, Booking: n.saidNow(w)}
	w.Group.Pin()
	group := w.Group
	c.Completed = func(c *peers.Call) {
		a := c.Answer
		group.Release()
		n.peers.Recycle(c)
		done(a)
	}
	if l == nil || !l.Send(c) {
		c.Answer = transport.Answer{Status: transport.Unreachable}
		c.Completed(c)
	}
}

// tell tells the owner of a key, or Redis, something that nobody waits for.
func (n *Node) tell(w *reservations.Word, done func(reservations.Answer)) {
	if w.Store != nil {
		n.tellRedis(w, done)
		return
	}
	v := n.view.Load()
	answered := func(a transport.Answer) { done(heard(&a)) }
	if v.owner(w.Partition) == v.self {
		answered(n.bookHere(w.ID, w.Partition, w.Group, n.saidNow(w), w.Cost, w.Each))
		return
	}
	n.tellPeer(v.link(v.owner(w.Partition)), w, n.elapsed()+n.cfg.Deadline, answered)
}

func heard(a *transport.Answer) reservations.Answer {
	switch {
	case a.Status == transport.Decided && a.Decision.Allowed:
		return reservations.Taken
	case a.Status == transport.Decided, a.Status == transport.Gone:
		return reservations.Refused
	}
	return reservations.Lost
}
