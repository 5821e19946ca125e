package strict_test

import (
	"bytes"
	"io"
	"net"
	"regexp"
	"testing"

	"github.com/drossel-dev/drossel/bucket/redis"
)

var serverCommand = regexp.MustCompile(`\r\n(HELLO|CLIENT|CLUSTER|INFO)\r\n`)

// newLimitedProxy returns the address of a proxy that answers commands about the server with an error, or
// closes the connection as twemproxy does.
func newLimitedProxy(t *testing.T, to *server, closes bool) string {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { l.Close() })
	serve := func(client net.Conn) {
		defer client.Close()
		backend, err := net.Dial("unix", to.socket)
		if err != nil {
			return
		}
		defer backend.Close()
		go io.Copy(client, backend)
		for buf := make([]byte, 1<<16); ; {
			n, err := client.Read(buf)
			if err != nil || (closes && serverCommand.Match(buf[:n])) {
				return
			}
			backend.Write(serverCommand.ReplaceAllFunc(buf[:n], func(name []byte) []byte {
				return bytes.Replace(name, name[2:3], []byte("X"), 1)
			}))
		}
	}
	go func() {
		for c, err := l.Accept(); err == nil; c, err = l.Accept() {
			go serve(c)
		}
	}()
	return l.Addr().String()
}

func TestProxyWithoutHello(t *testing.T) {
	s := newServer(t).start()
	tell(t, s.admin(), rights(t)...)
	tell(t, s.admin(), "ACL", "SETUSER", "limiter", "+ping")
	for i, closes := range []bool{false, true} {
		c := open(t, "redis://limiter:secret@"+newLimitedProxy(t, s, closes)+"/1")
		if left := answered(t, c, uint64(i), redis.Take, 3).Decision.Remaining; left != 7 {
			t.Errorf("%d are left, want 7", left)
		}
		if found := c.Inspect(t.Context())[0]; found.Error != "" || found.InfoError == "" {
			t.Errorf("%+v, want no error and no INFO", found)
		}
	}
}
