package peer_test

import (
	"net"
	"sync/atomic"
	"testing"

	"github.com/drossel-dev/drossel/transport/peer"
)

// TestEnterAdmitsConnections: a connection is asked about until its other end has said hello, and one that is refused is closed.
func TestEnterAdmitsConnections(t *testing.T) {
	leaks(t)
	var strangers atomic.Int64
	closed := make(chan struct{}, 10)
	_, addr := listen(t, peer.Config{Own: hello("n1x"), Secret: secret, Enter: func(from net.Addr) (func(), bool) {
		if from == nil || strangers.Add(1) > 2 {
			strangers.Add(-1)
			return nil, false
		}
		return func() {
			strangers.Add(-1)
			closed <- struct{}{}
		}, true
	}}, echo)
	member := dial(t, addr)
	works(t, member)
	wait(t, "a member to be known", closed)
	if n := strangers.Load(); n != 0 {
		t.Errorf("a member still counts among %d strangers", n)
	}
	var open []net.Conn
	for range 2 {
		c, err := net.Dial("tcp", addr)
		if err != nil {
			t.Fatal(err)
		}
		open = append(open, c)
	}
	refused := make(chan error, 1)
	go func() {
		for strangers.Load() < 2 { // they are asked about in any order
		}
		c, err := net.Dial("tcp", addr)
		if err == nil {
			_, err = c.Read(make([]byte, 1))
			c.Close()
		}
		refused <- err
	}()
	if err := wait(t, "the third to be refused", refused); err == nil {
		t.Error("a third stranger is served")
	}
	works(t, member)
	for _, c := range open {
		c.Close()
		wait(t, "a stranger to go", closed)
	}
	works(t, dial(t, addr))
}
