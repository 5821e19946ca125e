package e2e

import (
	"bytes"
	"fmt"
	"io"
	"net"
	"os"
	"runtime"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
)

// assignedAddresses has the results of freeAddress. The kernel offers a port again until a daemon listens there.
var assignedAddresses sync.Map

// freeAddress returns an address that stays free for TCP and UDP: nothing else uses its ip.
func freeAddress(t *testing.T) string {
	t.Helper()
	ip := "127.0.0.1" // other systems have only this one, where another process may take the port
	if runtime.GOOS == "linux" {
		pid := os.Getpid()
		ip = fmt.Sprintf("127.%d.%d.%d", 1+pid>>15&0x7f, pid>>8&0x7f, pid&0xff)
		// A child that is forked meanwhile would keep the listener open until its exec, and then reset its connections.
		syscall.ForkLock.RLock()
		defer syscall.ForkLock.RUnlock()
	}
	for {
		l, err := net.Listen("tcp", ip+":0")
		if err != nil {
			t.Fatal(err)
		}
		defer l.Close() // so that the next attempt gets another port
		if _, assigned := assignedAddresses.LoadOrStore(l.Addr().String(), true); !assigned {
			return l.Addr().String()
		}
	}
}

// offLoopback returns an address of this machine by which programs on it reach a node that listens on all addresses.
func offLoopback(addr string) string {
	_, port, _ := net.SplitHostPort(addr)
	return net.JoinHostPort("127.0.0.1", port)
}

// mute is a seed that takes connections and says nothing.
type mute struct {
	tcp   net.Listener
	udp   net.PacketConn
	conns chan net.Conn
}

// newMute listens on a free port that is free for TCP and UDP.
func newMute(t *testing.T) *mute {
	t.Helper()
	m := &mute{conns: make(chan net.Conn, 64)}
	waitFor(t, "a port that is free for TCP and UDP", func() bool {
		var err error
		if m.tcp, err = net.Listen("tcp", "127.0.0.1:0"); err != nil {
			t.Fatal(err)
		}
		if m.udp, err = net.ListenPacket("udp", m.tcp.Addr().String()); err != nil {
			m.tcp.Close()
			return false
		}
		return true
	})
	go func() { // ends when the listener is closed
		defer close(m.conns)
		for {
			c, err := m.tcp.Accept()
			if err != nil {
				return
			}
			select {
			case m.conns <- c:
			default:
				c.Close()
			}
		}
	}()
	t.Cleanup(m.close)
	return m
}

func (m *mute) addr() string { return m.tcp.Addr().String() }

// close frees the port.
func (m *mute) close() {
	m.tcp.Close()
	m.udp.Close()
	for c := range m.conns {
		c.Close()
	}
}

// tap listens in place of a daemon, passes everything on, and keeps it.
type tap struct {
	own, behind string // ip:port, with the same port
	dropsUDP    atomic.Bool

	mu   sync.Mutex
	seen bytes.Buffer
}

// newTap listens at an ip, for what is meant for another ip. Both are of loopback, and nobody else has a port there.
func newTap(t *testing.T, own, behind string) *tap {
	t.Helper()
	tcp, err := net.Listen("tcp", own+":0")
	if err != nil {
		t.Fatal(err)
	}
	_, port, _ := net.SplitHostPort(tcp.Addr().String())
	x := &tap{own: own + ":" + port, behind: behind + ":" + port}
	udp, err := net.ListenPacket("udp", x.own)
	if err != nil {
		t.Fatal(err)
	}
	var all sync.WaitGroup
	var mu sync.Mutex
	open := []io.Closer{tcp, udp}
	t.Cleanup(func() {
		mu.Lock()
		for _, c := range open {
			c.Close()
		}
		mu.Unlock()
		all.Wait()
	})
	dial := func(network string) (net.Conn, error) {
		c, err := net.Dial(network, x.behind)
		if err == nil {
			mu.Lock()
			defer mu.Unlock()
			open = append(open, c)
		}
		return c, err
	}
	all.Go(func() {
		for {
			in, err := tcp.Accept()
			if err != nil {
				return
			}
			out, err := dial("tcp")
			if err != nil {
				in.Close()
				continue
			}
			for _, way := range [][2]net.Conn{{in, out}, {out, in}} {
				all.Go(func() {
					io.Copy(way[1], io.TeeReader(way[0], x))
					way[0].Close()
					way[1].Close()
				})
			}
		}
	})
	all.Go(func() {
		back := make(map[string]net.Conn) // by sender
		packet := make([]byte, 1<<16)
		for {
			n, from, err := udp.ReadFrom(packet)
			if err != nil {
				return
			}
			if x.dropsUDP.Load() {
				continue
			}
			x.Write(packet[:n])
			out := back[from.String()]
			if out == nil {
				if out, err = dial("udp"); err != nil {
					continue
				}
				back[from.String()] = out
				all.Go(func() {
					answer := make([]byte, 1<<16)
					for {
						n, err := out.Read(answer)
						if err != nil && strings.Contains(err.Error(), "closed") {
							return
						} else if err == nil {
							x.Write(answer[:n])
							udp.WriteTo(answer[:n], from)
						}
					}
				})
			}
			out.Write(packet[:n])
		}
	})
	return x
}

// Write keeps what has passed.
func (x *tap) Write(p []byte) (int, error) {
	x.mu.Lock()
	defer x.mu.Unlock()
	return x.seen.Write(p)
}

func (x *tap) has(text string) bool {
	x.mu.Lock()
	defer x.mu.Unlock()
	return bytes.Contains(x.seen.Bytes(), []byte(text))
}
