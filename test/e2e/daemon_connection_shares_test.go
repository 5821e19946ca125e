package e2e

import (
	"io"
	"net"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/drossel-dev/drossel/test/machine"
)

// TestOneCallerGetsHalfOfConnections checks that a caller that keeps opening connections gets only half of them.
// Other callers are still served, and so is this one after it closes some.
func TestOneCallerGetsHalfOfConnections(t *testing.T) {
	machine.Heavy(t)
	t.Parallel()
	d := start(t, "--max-connections", "40", "--admin", "127.0.0.1:0", "--policy", file(t, "limits.yaml", policies))
	var open []net.Conn
	closed := 0
	for range 30 {
		c, err := net.Dial("tcp", d.http)
		if err != nil {
			t.Fatal(err)
		}
		defer c.Close()
		c.SetDeadline(time.Now().Add(time.Minute))
		io.WriteString(c, "GET /livez HTTP/1.1\r\nHost: x\r\n\r\n")
		if n, _ := c.Read(make([]byte, 1)); n == 0 { // refused, perhaps before it was written to
			closed++
		} else {
			open = append(open, c)
		}
	}
	if len(open) != 20 || closed != 10 {
		t.Errorf("%d connections of 40 are served and %d refused, want 20 and 10", len(open), closed)
	}
	from := net.Dialer{LocalAddr: &net.TCPAddr{IP: net.IPv4(127, 0, 0, 2)}} // another caller
	if other, err := from.Dial("tcp", d.http); err != nil {
		t.Logf("this system has no other address on loopback: %v", err)
	} else {
		defer other.Close()
		other.SetDeadline(time.Now().Add(time.Minute))
		io.WriteString(other, "GET /livez HTTP/1.1\r\nHost: x\r\n\r\n")
		if n, err := other.Read(make([]byte, 1)); n == 0 {
			t.Errorf("another caller: %v", err)
		}
	}
	res, err := http.Get("http://" + d.admin + "/metrics")
	if err != nil {
		t.Fatal(err)
	}
	text, _ := io.ReadAll(res.Body)
	res.Body.Close()
	if !strings.Contains(string(text), "drossel_door_connections_refused_total 10\n") {
		t.Error("the refused connections are not counted")
	}
	d.logged(t, "connections are refused", "from=127.0.0.1:")
	for _, c := range open {
		c.Close()
	}
	waitFor(t, "the caller to be served again", func() bool { return run(t, "check", "api", "ann", "--addr", d.http).code == 0 })
}
