package api

import (
	"bytes"
	"context"
	"errors"
	"log/slog"
	"net"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/test/bufconn"

	"github.com/drossel-dev/drossel/bucket/policy"
)

// fakeNodes are in-memory servers that admit everything, and a DNS name for some of them.
type fakeNodes struct {
	t *testing.T

	mu        sync.Mutex
	listeners map[string]*bufconn.Listener
	ips       []string
	lookUps   int
}

// fakeNode does not answer once hangs is closed.
type fakeNode struct {
	*grpc.Server
	ip    string
	hangs chan struct{}
}

func (n fakeNode) Check(ctx context.Context, _ policy.Request) (policy.Decision, error) {
	select {
	case <-n.hangs:
		time.Sleep(time.Second)
		return policy.Decision{}, ctx.Err()
	default:
		return policy.Decision{Allowed: true, DecidedBy: policy.Lease, Node: n.ip}, nil
	}
}

func (n fakeNode) CheckBatch(ctx context.Context, reqs []policy.Request) []policy.Result {
	results := make([]policy.Result, len(reqs))
	for i := range reqs {
		results[i].Decision, results[i].Err = n.Check(ctx, reqs[i])
	}
	return results
}

func (f *fakeNodes) start(ip string) fakeNode {
	n, l := fakeNode{grpc.NewServer(AllowPings(), grpc.WaitForHandlers(true)), ip, make(chan struct{})}, bufconn.Listen(1<<16)
	Register(n.Server, n, nil)
	RegisterHealth(n.Server).Resume()
	go n.Serve(l)
	f.t.Cleanup(n.Stop)
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.listeners == nil {
		f.listeners = map[string]*bufconn.Listener{}
	}
	f.listeners[ip+":1"] = l
	return n
}

func (f *fakeNodes) dial(cfg ClientConfig) *Client {
	cfg.Endpoints = []string{"static:1"}
	cfg.Dialer = func(ctx context.Context, addr string) (net.Conn, error) {
		f.mu.Lock()
		l := f.listeners[addr]
		f.mu.Unlock()
		if l == nil {
			return nil, errors.New("connection refused")
		}
		return l.DialContext(ctx)
	}
	c, err := Dial(cfg)
	if err != nil {
		f.t.Fatal(err)
	}
	f.t.Cleanup(func() { c.Close() })
	return c
}

// publish sets the addresses of the name, and returns the number of lookups so far.
func (f *fakeNodes) publish(ips ...string) int {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.ips = ips
	return f.lookUps
}

func (f *fakeNodes) lookUp(context.Context, string) ([]string, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.lookUps++
	return f.ips, nil
}

// checkFor makes up to 50 checks a second for d, and returns the nodes that decided.
func checkFor(t *testing.T, c *Client, d time.Duration) map[string]bool {
	nodes := map[string]bool{}
	for end := time.Now().Add(d); time.Now().Before(end); time.Sleep(20 * time.Millisecond) {
		got, _ := c.Check(t.Context(), policy.Request{Policy: "p", Key: "k"})
		nodes[got.Node] = true
	}
	return nodes
}

func TestReplacedNodesAreFoundPromptly(t *testing.T) {
	for name, c := range map[string]struct {
		end    func(fakeNode)
		others []string
		within time.Duration
	}{
		"all stop":     {fakeNode.Stop, nil, 2 * time.Second},
		"all hang":     {func(n fakeNode) { close(n.hangs) }, nil, 2 * time.Second},
		"one replaced": {fakeNode.Stop, []string{"stays"}, 6 * time.Second},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				f := &fakeNodes{t: t}
				old := f.start("old")
				f.start("stays")
				f.start("new")
				f.publish(append(c.others, "old")...)
				client := f.dial(ClientConfig{Logger: slog.New(slog.DiscardHandler)})
				client.wg.Go(func() { client.watchDNS("nodes:1", f.lookUp) })
				time.Sleep(65 * time.Second)
				if n := f.publish(append(c.others, "new")...); n != 3 {
					t.Errorf("%d lookups in 65 s while all nodes are up, want 3", n)
				}
				c.end(old)
				if nodes := checkFor(t, client, c.within); !nodes["new"] {
					t.Errorf("within %v only %v decided", c.within, nodes)
				}
			})
		})
	}
}

func TestOutageIsLoggedOnce(t *testing.T) {
	defer slog.SetDefault(slog.Default())
	for fallback, want := range map[Fallback]string{FallbackAllow: "fails open", FallbackDeny: "fails closed"} {
		synctest.Test(t, func(t *testing.T) {
			var log bytes.Buffer
			slog.SetDefault(slog.New(slog.NewTextHandler(&log, nil)))
			expect := func(when string, outages, recoveries int) {
				t.Helper()
				text := log.String()
				if strings.Count(text, want) != outages || strings.Count(text, "answer again") != recoveries ||
					strings.Count(text, "\n") != outages+recoveries {
					t.Fatalf("%s: want %d outages and %d recoveries:\n%s", when, outages, recoveries, text)
				}
			}
			f := &fakeNodes{t: t}
			c := f.dial(ClientConfig{Fallback: fallback})
			checkFor(t, c, 5*time.Second)
			expect("down", 1, 0)
			n := f.start("static")
			checkFor(t, c, 3*time.Second)
			expect("up", 1, 1)
			n.Stop()
			checkFor(t, c, time.Second)
			expect("flapping", 1, 1)
			for range 3 {
				time.Sleep(outageLogInterval)
				c.Reserve(t.Context(), policy.ReserveRequest{})
			}
			expect("still down", 2, 1)
		})
	}
}

func TestHangingNodeIsLoggedOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var log bytes.Buffer
		f := &fakeNodes{t: t}
		close(f.start("static").hangs)
		c := f.dial(ClientConfig{Logger: slog.New(slog.NewTextHandler(&log, nil))})
		checkFor(t, c, 10*time.Second)
		c.Close()
		if n := strings.Count(log.String(), "level=WARN"); n != 2 {
			t.Errorf("%d warnings, want one for the node and one for the outage:\n%s", n, &log)
		}
	})
}
