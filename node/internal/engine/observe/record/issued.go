package record

import (
	"bytes"
	"maps"
	"sync/atomic"

	"github.com/cespare/xxhash/v2"
)

// issuedTickets caches the tickets that this node has sealed, because most reservations are settled
// where they were made. A collision evicts the older ticket, which is then decoded.
type issuedTickets [1 << 12]atomic.Pointer[issuedTicket]

type issuedTicket struct {
	sealed []byte
	ticket Ticket
}

func (c *issuedTickets) slot(sealed []byte) *atomic.Pointer[issuedTicket] {
	return &c[xxhash.Sum64(sealed)%uint64(len(c))]
}

func (c *issuedTickets) put(sealed []byte, t *Ticket) {
	issued := &issuedTicket{sealed, *t}
	issued.ticket.Tokens = maps.Clone(t.Tokens) // the original becomes the user's Reservation.Costs
	c.slot(sealed).Store(issued)
}

// take removes a ticket from the cache, so that the caller may modify it. It returns nil on a miss.
func (c *issuedTickets) take(sealed []byte) *Ticket {
	slot := c.slot(sealed)
	issued := slot.Load()
	if issued == nil || !bytes.Equal(issued.sealed, sealed) || !slot.CompareAndSwap(issued, nil) {
		return nil
	}
	return &issued.ticket
}
