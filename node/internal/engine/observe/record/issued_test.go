package record

import (
	"fmt"
	"testing"
)

func TestIssuedTickets(t *testing.T) {
	var cache issuedTickets
	const issued = uint64(2 * len(cache))
	for n := range issued {
		ticket := &Ticket{Number: n, consumed: consumed{Tokens: map[string]int64{"tokens": 5}}}
		cache.put(fmt.Append(nil, n), ticket)
		ticket.Tokens["tokens"] = 0 // as a user may
	}
	hits := 0
	for n := range issued {
		ticket := cache.take(fmt.Append(nil, n))
		if ticket == nil {
			continue
		}
		hits++
		if ticket.Number != n || ticket.Tokens["tokens"] != 5 {
			t.Fatalf("ticket %d is %+v", n, ticket)
		}
		if cache.take(fmt.Append(nil, n)) != nil {
			t.Fatalf("ticket %d was handed out twice", n)
		}
	}
	if hits < len(cache)/2 {
		t.Errorf("%d hits in %d slots", hits, len(cache))
	}
}
