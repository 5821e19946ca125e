package machine

import (
	"net"
	"testing"
)

// Loopback returns ip, an address in 127.0.0.0/8, after checking that the test can listen on it.
// Linux serves the whole range, but other systems only 127.0.0.1 by default.
func Loopback(t testing.TB, ip string) string {
	t.Helper()
	l, err := net.Listen("tcp", ip+":0")
	if err != nil {
		t.Logf("%v", err)
		Lacks(t, "loopback addresses other than 127.0.0.1", "run on Linux, or add them to the loopback interface")
		return ip
	}
	l.Close()
	return ip
}

// ClosedAddr returns a loopback address that refuses connections. The test opens and closes the
// port itself, because a fixed port may belong to another program.
func ClosedAddr(t testing.TB) string {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	return l.Addr().String()
}
