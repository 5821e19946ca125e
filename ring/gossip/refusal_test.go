package gossip

import (
	"bufio"
	"errors"
	"io"
	"net"
	"net/http"
	"os"
	"slices"
	"syscall"
	"testing"
	"time"

	"github.com/drossel-dev/drossel/test/machine"
)

func TestOtherProgramsDoNotRefuse(t *testing.T) {
	machine.Sweep(t)
	for name, serve := range map[string]func(net.Conn){
		"hangs up":           func(net.Conn) {},
		"reads and hangs up": func(c net.Conn) { _, _ = c.Read(make([]byte, 4096)) },
		"hangs up later":     func(c net.Conn) { discardFor(c, reactionTime+100*time.Millisecond) },
		"greets":             func(c net.Conn) { _, _ = io.WriteString(c, "SSH-2.0-test\r\n") },
		"speaks HTTP":        func(c net.Conn) { _, _ = http.ReadRequest(bufio.NewReader(c)) },
	} {
		l, err := net.Listen("tcp", "127.0.0.1:0")
		if err != nil {
			t.Fatal(err)
		}
		go func() { // ends with the listener
			for c, err := l.Accept(); err == nil; c, err = l.Accept() {
				serve(c)
				c.Close()
			}
		}()
		for _, scheme := range []string{"", "dns:///"} {
			cfg, _ := config("a", 1, scheme+l.Addr().String())
			_, err = run(t, cfg).Join(t.Context())
			if err == nil || errors.Is(err, ErrRefused) || errors.Is(err, syscall.ECONNREFUSED) {
				t.Errorf("a program that %s at %s: %v", name, cfg.Seeds[0], err)
			}
		}
		l.Close()
	}
}

// discardFor behaves like a proxy that retries a dead backend.
func discardFor(c net.Conn, d time.Duration) {
	_ = c.SetReadDeadline(time.Now().Add(d))
	_, _ = io.Copy(io.Discard, c)
}

func TestClosedPortKeepsItsError(t *testing.T) {
	for _, scheme := range []string{"", "dns:///"} {
		addrs := slices.Compact([]string{machine.ClosedAddr(t), machine.ClosedAddr(t)})
		cfg, _ := config("a", 1, scheme+addrs[0], scheme+addrs[len(addrs)-1])
		_, err := run(t, cfg).Join(t.Context())
		joined, ok := err.(interface{ Unwrap() []error })
		if !ok || len(joined.Unwrap()) != len(addrs) {
			t.Fatalf("got %v, want an error for each of %q", err, cfg.Seeds)
		}
		for i, err := range joined.Unwrap() {
			dial, ok := errors.AsType[*net.OpError](err)
			if !ok || dial.Addr.String() != addrs[i] || !errors.Is(dial, syscall.ECONNREFUSED) {
				t.Errorf("got %v, want the refused connection to %s", err, cfg.Seeds[i])
			}
		}
	}
}

func TestClosedPortOnWindows(t *testing.T) {
	for errno, want := range map[syscall.Errno]bool{wsaConnRefused: true, syscall.ETIMEDOUT: false} {
		err := target{}.unreachable(&net.OpError{Op: "dial", Err: os.NewSyscallError("connectex", errno)})
		if dial, ok := errors.AsType[*net.OpError](err); !ok || errors.Is(dial, syscall.ECONNREFUSED) != want {
			t.Errorf("errno %d: got %v, want a closed port: %t", uintptr(errno), err, want)
		}
	}
}

func TestPrivateAddressOfFly(t *testing.T) {
	t.Setenv("FLY_PRIVATE_IP", "fdaa::2")
	unpublished := &book{err: errors.New("no such host")}
	ip, err := outboundIP(t.Context(), []seed{{text: "dns:///web.test:1", host: "web.test", port: 1}}, unpublished)
	if err != nil || ip.String() != "fdaa::2" {
		t.Errorf("advertises %v, %v", ip, err)
	}
}
