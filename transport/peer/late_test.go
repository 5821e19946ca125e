package peer

import (
	"io"
	"net"
	"testing"
	"testing/synctest"
	"time"
)

// TestHelloTimeoutClosesConnection: who does not say hello in time is sent away, and a member stays.
func TestHelloTimeoutClosesConnection(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		counted := 0
		n := New(Config{Enter: func(net.Addr) (func(), bool) {
			counted++
			return func() { counted-- }, true
		}})
		enter := func() (*pendingConn, net.Conn) {
			here, there := net.Pipe()
			c, err := n.admit(here)
			if err != nil {
				t.Fatal(err)
			}
			return c.(*pendingConn), there
		}
		late, far := enter()
		member, _ := enter()
		member.release()
		time.Sleep(helloTimeout - 1)
		if counted != 1 {
			t.Errorf("%d count as strangers, want one", counted)
		}
		time.Sleep(time.Nanosecond)
		synctest.Wait()
		if _, err := far.Read(make([]byte, 1)); err != io.EOF {
			t.Errorf("the connection of a stranger: %v, want its end", err)
		}
		late.Close() // as gRPC does then
		if counted != 0 {
			t.Errorf("%d still count", counted)
		}
		if err := member.SetDeadline(time.Now()); err != nil {
			t.Errorf("the connection of a member has ended: %v", err)
		}
		member.Close()
	})
}
