package gossip

import (
	"errors"
	"net"
	"net/netip"
	"sync"
	"syscall"
	"time"

	"github.com/hashicorp/memberlist"
)

// A dialRecorder is a transport that keeps the errors of failed dials for those who wait for them. Memberlist
// keeps only their text, but callers of Join must tell a closed port from silence.
type dialRecorder struct {
	memberlist.NodeAwareTransport

	mu      sync.Mutex
	waiting map[*error]string // where to store the error, and the address
}

func newDialRecorder(inner memberlist.NodeAwareTransport) *dialRecorder {
	return &dialRecorder{NodeAwareTransport: inner, waiting: make(map[*error]string)}
}

// DialAddressTimeout implements memberlist.NodeAwareTransport.
func (r *dialRecorder) DialAddressTimeout(to memberlist.Address, timeout time.Duration) (net.Conn, error) {
	c, err := r.NodeAwareTransport.DialAddressTimeout(to, timeout)
	r.mu.Lock()
	defer r.mu.Unlock()
	for result, addr := range r.waiting {
		if addr == to.Addr {
			*result = err
		}
	}
	return c, err
}

// record calls do, and returns the error of the last dial to addr during that call.
func (r *dialRecorder) record(addr netip.AddrPort, do func()) error {
	result := new(error)
	r.mu.Lock()
	r.waiting[result] = addr.String()
	r.mu.Unlock()
	do()
	r.mu.Lock()
	defer r.mu.Unlock()
	delete(r.waiting, result)
	return *result
}

// wsaConnRefused is WSAECONNREFUSED, by which Windows reports a closed port. No other system uses the number.
const wsaConnRefused = syscall.Errno(10061)

// portableDialError returns an error that wraps syscall.ECONNREFUSED if err reports a closed port.
func portableDialError(err error) error {
	dial, ok := errors.AsType[*net.OpError](err)
	if !ok || !errors.Is(dial, wsaConnRefused) {
		return err
	}
	portable := *dial
	portable.Err = syscall.ECONNREFUSED
	return &portable
}
