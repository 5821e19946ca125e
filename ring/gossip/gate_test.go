package gossip

import (
	"io"
	"net"
	"testing"
)

// TestEnterAdmitsConnections: connections are let in or closed as Config.Enter says, and it hears of their end. Nodes still meet.
func TestEnterAdmitsConnections(t *testing.T) {
	let, asked, gone := make(chan bool, 10), make(chan net.Addr, 100), make(chan struct{}, 100)
	cfg, _ := config("a", 1)
	cfg.Enter = func(from net.Addr) (func(), bool) {
		asked <- from
		select {
		case ok := <-let:
			return func() { gone <- struct{}{} }, ok
		default:
			return func() {}, true
		}
	}
	a := run(t, cfg)
	for _, ok := range []bool{false, true} {
		let <- ok
		c, err := net.Dial("tcp", a.Addr())
		if err != nil {
			t.Fatal(err)
		}
		if from := <-asked; from.String() != c.LocalAddr().String() {
			t.Errorf("it was asked about %v, want %v", from, c.LocalAddr())
		}
		if ok { // memberlist closes it for what it says
			c.Write([]byte("GET / HTTP/1.1\r\n\r\n"))
		}
		io.Copy(io.Discard, c) // until it is closed
		c.Close()
		if ok {
			<-gone
		}
	}
	other, _ := config("b", 1, a.Addr())
	b := run(t, other)
	join(t, b, 1)
	await(t, a, "a/1 joining", "b/1 joining")
}
