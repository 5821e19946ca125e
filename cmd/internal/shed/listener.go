package shed

import (
	"net"
	"sync/atomic"
	"time"
)

// An HTTP caller that times out closes its connection, and opens another for its next call. That costs more than
// the check, and so does a refusal. In such a storm, the listener accepts only as many connections as get their
// answers in time, and has the kernel ignore the others, which costs nothing. Open connections keep working.

const (
	// stormAccepts is the least number of new connections in a window of a storm.
	stormAccepts = 32
	// minAccepts is the number of connections that are always accepted in a window.
	minAccepts = 16
	// fullBacklog is reduced by the kernel to its own maximum, which is Go's default.
	fullBacklog = 1<<16 - 1
)

// A stormControl derives from samples how many connections to accept in a window. The zero value sets no limit.
type stormControl struct {
	budget       int64
	strain, calm time.Duration // as in controller
}

func (c *stormControl) observe(s sample, accepted int64) {
	c.calm += window
	if 2*accepted >= c.budget {
		c.calm = 0
	}
	switch {
	case c.budget == 0 && s.starved && accepted >= stormAccepts && 2*s.abandoned > s.finished:
		c.strain += window
		if c.strain >= onset {
			c.budget = max(minAccepts, accepted/8)
		}
	case c.budget == 0:
		c.strain = max(0, c.strain-window/4)
	case c.calm >= release || c.budget >= fullBacklog:
		*c = stormControl{}
	case s.starved && 5*s.abandoned > s.finished:
		c.budget = max(minAccepts, c.budget*2/3)
	case c.calm > 0: // the budget is not used
	case s.starved && s.finished > 4*accepted: // open connections use the CPU
		c.budget += c.budget / 8
	default:
		c.budget += c.budget / 2
	}
}

type listener struct {
	net.Listener
	control          stormControl // belongs to Gate.Run
	budget, accepted atomic.Int64
	next             time.Time // belongs to Accept
}

// Listener returns l, which then accepts fewer connections during a storm. It must be called before Run. Only one
// goroutine may call Accept.
func (g *Gate) Listener(l net.Listener) net.Listener {
	if !canShedConnections {
		return l
	}
	paced := &listener{Listener: l}
	g.listeners = append(g.listeners, paced)
	return paced
}

// Accept implements net.Listener.
func (l *listener) Accept() (net.Conn, error) {
	if budget := l.budget.Load(); budget > 0 {
		if earliest := time.Now().Add(-window / 2); l.next.Before(earliest) {
			l.next = earliest
		}
		l.next = l.next.Add(window / time.Duration(budget))
		time.Sleep(time.Until(l.next))
	}
	for {
		c, err := l.Listener.Accept()
		l.accepted.Add(1)
		if err != nil || l.budget.Load() == 0 || !hasHungUp(c) {
			return c, err
		}
		c.Close()
	}
}

// adapt ends a window, and reports whether the listener needs further samples.
func (l *listener) adapt(s sample) bool {
	l.control.observe(s, l.accepted.Swap(0))
	budget := l.control.budget
	switch former := l.budget.Swap(budget); {
	case budget == former:
	case budget == 0:
		setBacklog(l.Listener, fullBacklog)
	default:
		setBacklog(l.Listener, int(budget/4)) // so that a connection waits for a quarter of a window
	}
	return l.control.strain > 0
}
