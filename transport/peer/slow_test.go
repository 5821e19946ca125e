package peer_test

import (
	"errors"
	"io"
	"net"
	"os"
	"testing"
	"time"

	"github.com/drossel-dev/drossel/test/machine"
	"github.com/drossel-dev/drossel/transport/peer"
)

// A node that is starved of CPU takes seconds for a handshake. The server waits for it, unless it closes.
func TestSlowHandshakeIsAwaited(t *testing.T) {
	machine.Sweep(t)
	leaks(t)
	n, addr := listen(t, peer.Config{Own: hello("n1x"), Secret: secret}, echo)
	slow, err := net.Dial("tcp", addr)
	if err != nil {
		t.Fatal(err)
	}
	defer slow.Close()
	staysOpen := func(d time.Duration) bool {
		_ = slow.SetReadDeadline(time.Now().Add(d))
		_, err := io.Copy(io.Discard, slow)
		return errors.Is(err, os.ErrDeadlineExceeded)
	}
	if !staysOpen(2500 * time.Millisecond) {
		t.Fatal("the server has given up")
	}
	go n.Close()
	if staysOpen(6 * time.Second) {
		t.Error("Close waits for the handshake")
	}
}
