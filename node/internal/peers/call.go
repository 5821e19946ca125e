package peers

import (
	"time"

	"github.com/drossel-dev/drossel/bucket"
	"github.com/drossel-dev/drossel/bucket/table"
	"github.com/drossel-dev/drossel/transport"
)

// Call is a check on its way to another node and back. Whoever takes it out of its peer's queue, with the peer locked, completes it: an
// answer, the sweep of deadlines, the end of the connection, or the caller who gives up. So it is completed once.
type Call struct {
	// Check is what is asked; its Number, Limits and Within are filled in when it is sent.
	Check transport.Check
	Group *table.Group
	// Begun and Expires are on the node's timer clock.
	Begun, Expires time.Duration
	// Asked is Begun on the decision clock, for a caller whose cost is held.
	Asked bucket.Instant
	// Completed, if set, is called instead of signalling Done. It must not block.
	Completed func(*Call)
	// Answer is there when the call is complete.
	Answer transport.Answer
	// Late is set if the check was sent, and the call was completed without its answer, by its deadline or by Abandon.
	Late *Late

	done  chan struct{} // one token when complete
	place int           // index in the queue, or slot once sent
	sent  bool          // which of the two
}

// NewCall returns a call to be filled in. Calls belong to their Set: they are never handed to another one's peers.
func (s *Set) NewCall() *Call {
	if c, ok := s.calls.Get().(*Call); ok {
		return c
	}
	return &Call{done: make(chan struct{}, 1)}
}

// Recycle takes a call back that is complete or was never sent. Nobody else holds it any more.
func (s *Set) Recycle(c *Call) {
	*c = Call{done: c.done}
	s.calls.Put(c)
}

// Done has one token when the call is complete.
func (c *Call) Done() <-chan struct{} { return c.done }

// Sent says whether the check has left this node. If so, and there is no answer, nobody knows whether it was decided.
func (c *Call) Sent() bool { return c.sent }

func (c *Call) complete() {
	if c.Completed != nil {
		c.Completed(c)
		return
	}
	c.done <- struct{}{}
}

func (c *Call) fail(s transport.Status) {
	c.Answer = transport.Answer{Status: s}
	c.complete()
}
