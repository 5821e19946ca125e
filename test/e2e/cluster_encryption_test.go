package e2e

import (
	"bytes"
	"fmt"
	"io"
	"net"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/drossel-dev/drossel/test/machine"
)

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

// TestPeerTrafficIsEncrypted records all gossip and peer traffic of three daemons. With TLS required, it must
// contain no policy, key or token. Without a secret it must contain them, which shows that the tap works.
func TestPeerTrafficIsEncrypted(t *testing.T) {
	machine.Heavy(t)
	t.Parallel()
	secret := file(t, "secret", "sixteen bytes and more")
	for i, c := range []struct {
		name     string
		args     []string
		readable bool
	}{
		{"TLS", []string{"--secret-file", secret, "--peer-tls", "required"}, false},
		{"no secret", nil, true},
	} {
		t.Run(c.name, func(t *testing.T) {
			var taps []*tap
			var nodes []*daemon
			for n := range 3 {
				own, behind := fmt.Sprintf("127.78.%d.%d", i, 2*n+1), fmt.Sprintf("127.78.%d.%d", i, 2*n+2)
				gossip, peer := newTap(t, own, behind), newTap(t, own, behind)
				taps = append(taps, gossip, peer)
				args := append([]string{
					"--name", fmt.Sprint("n", n+1), "--gossip", gossip.behind, "--gossip-advertise", gossip.own,
					"--peer", peer.behind, "--peer-advertise", peer.own,
				}, append(c.args, patient...)...)
				if n > 0 {
					args = append(args, "--join", taps[0].own)
				}
				nodes = append(nodes, start(t, args...))
			}
			agreed(t, nodes...)
			run(t, "policy", "apply", "--addr", nodes[0].http, file(t, "limits.yaml", `version: 1
policies:
  hiddenpolicy: {key: [api_token], limits: [{rate: 10/h}], tiers: {hiddentier: {limits: [{rate: 20/h}]}}}
`)).wants(t, 0, "revision 1 (", "n3")
			client := newWeb(t)
			for i, d := range nodes {
				for k := range 12 {
					key := fmt.Sprint("hiddentoken-", k)
					if i == 0 {
						run(t, "limits", "set", "hiddenpolicy", key, "--tier", "hiddentier", "--addr", d.http).wants(t, 0, "set at")
					}
					if a := client.check(t, d, object{"policy": "hiddenpolicy", "key": key}); !a.Allowed || a.Degraded || a.Limit != 20 {
						t.Errorf("%s at %s: %+v", key, d.name, a)
					}
				}
			}
			for _, text := range []string{"hiddenpolicy", "hiddentier", "hiddentoken", "api_token"} {
				seen := false
				for _, x := range taps {
					seen = seen || x.has(text)
				}
				if seen != c.readable {
					t.Errorf("%q is readable between the nodes: %v", text, seen)
				}
			}
		})
	}
}
