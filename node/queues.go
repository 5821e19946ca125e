package node

import (
	"context"
	"fmt"
	"slices"

	"github.com/drossel-dev/drossel/bucket"
	"github.com/drossel-dev/drossel/bucket/booking"
	"github.com/drossel-dev/drossel/bucket/policy"
	"github.com/drossel-dev/drossel/bucket/table"
	"github.com/drossel-dev/drossel/node/internal/lines"
	"github.com/drossel-dev/drossel/node/internal/reservations"
	"github.com/drossel-dev/drossel/node/internal/rules"
	"github.com/drossel-dev/drossel/node/internal/tickets"
	"github.com/drossel-dev/drossel/transport"
)

// This file connects the two sides of queues, package tickets and package lines, to each other and to the node.

func (n *Node) linesConfig() lines.Config {
	return lines.Config{
		Elapsed: n.elapsed, TellAll: n.tellAll, Look: n.lookForLine,
		Decides: func(id bucket.ID) bool { return n.owns(n.partitionOf(id)) && n.hasAuthority(n.clock.Now()) },
		IsBooked: func(id bucket.ID, number uint64) bool {
			return n.owned.IsBooked(n.partitionOf(id), number, n.clock.Now())
		},
	}
}

func (n *Node) lookForLine(kind transport.QueueKind, id bucket.ID, g *table.Group, costs []int64) (bucket.Decision, int, error) {
	part, now := n.partitionOf(id), n.clock.Now()
	if kind == transport.ForPlace {
		return n.owned.LookInFlight(part, id, g, now, costs)
	}
	// No take reaches an empty bucket behind a queue. It would go on filling at its old rate, while waits are computed by the new one.
	if err := n.owned.Adopt(part, id, g, now); err != nil {
		return bucket.Decision{}, 0, err
	}
	return n.owned.Look(part, id, g, now, slices.Max(costs), costs...)
}

func (n *Node) ticketsConfig() tickets.Config {
	return tickets.Config{
		Elapsed: n.elapsed, Deadline: n.cfg.Deadline, Route: n.lineOf, Changed: n.routesChanged.wait, Ending: n.ending,
		Now:   func() bucket.Instant { return n.clock.Now() },
		Heals: func() bool { return n.governs && !n.parts.Outcast() },
		Nodes: func() int { return max(len(n.view.Load().members), 1) },
	}
}

// lineOf returns the way to the queue of a key, or nil.
func (n *Node) lineOf(id bucket.ID) tickets.Link {
	v := n.view.Load()
	owner := v.owner(n.partitionOf(id))
	if n.governs && n.parts.Outcast() {
		return nil
	}
	if owner == v.self {
		return ownLines{n}
	}
	if p := v.link(owner); p != nil {
		if link := p.Tickets(); link != nil {
			return link
		}
	}
	return nil
}

func (n *Node) tellAll(t transport.Turn) {
	ownLines{n}.Answer(t)
	n.inbounds.mu.Lock()
	defer n.inbounds.mu.Unlock()
	for _, in := range n.inbounds.byNode {
		if in.version >= transport.QueuesVersion {
			in.Answer(t)
		}
	}
}

// ownLines leads from the tickets of a node to its own lines, and back.
type ownLines struct{ node *Node }

func (o ownLines) Send(t transport.Ticket, g *table.Group) { o.node.lines.Hear(o, &t, g) }

func (o ownLines) Answer(t transport.Turn) {
	if !t.Crowded { // asking again is cheap, and notices a refund or a new limit at once
		t.Quiet = 0
	}
	o.node.tickets.Answered(o, t)
}

// hearTickets takes in a frame of tickets of another node.
func (in *inbound) hearTickets(frame []byte) (err error) {
	f := &in.tickets
	if err := transport.DecodeTickets(frame, f); err != nil {
		return err
	}
	if err := in.learn(f.Limits); err != nil {
		return err
	}
	for i := range f.Tickets {
		t, g := &f.Tickets[i], (*table.Group)(nil)
		if t.Verb <= transport.TicketRuns {
			if g, err = in.group(t.Limits); err != nil {
				return err
			}
		}
		if g != nil && len(t.Costs) != len(g.Limits()) {
			return fmt.Errorf("%w: %d costs for %d limits", transport.ErrFrame, len(t.Costs), len(g.Limits()))
		}
		in.node.lines.Hear(in, t, g)
	}
	return nil
}

// Answer implements lines.Sender.
func (in *inbound) Answer(t transport.Turn) {
	in.deferredMu.Lock()
	in.turns = append(in.turns, t)
	in.deferredMu.Unlock()
	in.signal()
}

func (in *inbound) sendTurns() error {
	in.deferredMu.Lock()
	turns := in.turns
	in.turns = nil
	in.deferredMu.Unlock()
	in.sending.Lock()
	defer in.sending.Unlock()
	for some := range slices.Chunk(turns, transport.MaxTickets) {
		in.frame = transport.AppendTurns(in.frame[:0], some)
		if err := in.stream.Send(in.frame); err != nil {
			return err
		}
	}
	return nil
}

// tellLine tells the queue of a key that a reservation was settled or dropped there.
func (n *Node) tellLine(id bucket.ID, r *booking.Request, cost int64, each []int64) {
	n.lines.Settled(id, r.Number, func(limit int) (int64, bool) {
		if limit < len(each) {
			cost = each[limit]
		}
		return cost, r.Verb == booking.Settle && r.Keep&(1<<limit) == 0
	})
}

// prolongCalls has the calls of a reservation count at their backends for another life.
func (n *Node) prolongCalls(r *reservations.ID) {
	for _, k := range r.Calls {
		if pl := n.rules.Load().PlanOf(k.Policy, k.Part, rules.Variant{}); pl != nil && pl.Protects {
			t := newTicket(pl, k.ID, r.Life)
			t.Number = k.Number
			n.tickets.Prolong(t)
		}
	}
}

// endCalls frees the places of a reservation at its backends.
func (n *Node) endCalls(ctx context.Context, r *reservations.ID, how transport.TicketVerb) {
	for _, k := range r.Calls {
		if policy.HasFailure(ctx) {
			how = transport.TicketFailed
		}
		n.tickets.End(k.ID, k.Number, how)
	}
}
