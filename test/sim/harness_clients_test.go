package sim

import (
	"context"
	"fmt"
	"math/rand/v2"
	"net"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/peer"
	"google.golang.org/grpc/status"
	"google.golang.org/grpc/test/bufconn"

	"github.com/drossel-dev/drossel/bucket"
	"github.com/drossel-dev/drossel/bucket/policy"
	"github.com/drossel-dev/drossel/node"
	"github.com/drossel-dev/drossel/test/machine"
	"github.com/drossel-dev/drossel/transport/api"
	"github.com/drossel-dev/drossel/transport/api/drosselv1"
)

// outsider is a Go client of a fleet, over gRPC in memory. It has a server of its own at each node, in which its faults are made.
type outsider struct {
	*api.Client
	cut      atomic.Bool  // nothing reaches a node
	loses    atomic.Int64 // percent of the calls about leases, and as many of their answers
	rests    atomic.Bool  // it makes no checks
	admitted atomic.Int64
	calls    [3]atomic.Int64               // that have reached the nodes a, b and c
	silent   atomic.Value                  // the name of a node that does not answer
	lie      func(*drosselv1.LeaseRequest) // changes what it says; may be nil
	deaf     bool                          // it does not hear for how long it should not ask
	config   func(*api.ClientConfig)       // changes its configuration; may be nil
	old      bool                          // its servers do not lend
}

// withClients runs a test on three nodes with one key.
func withClients(t *testing.T, limit bucket.Limit, test func(t *testing.T, f *fleet, g *fleetGroup)) {
	synctest.Test(t, func(t *testing.T) {
		g := &fleetGroup{policy: "hot", key: "one", unreachable: policy.UnreachableDeny, limits: []bucket.Limit{limit}}
		f := newFleet(t, 1, []*fleetGroup{g}, func(c *node.Config) { c.KeepDenials = time.Hour })
		for _, name := range []string{"a", "b", "c"} {
			f.start(name)
		}
		f.settle()
		test(t, f, g)
	})
}

// dial connects a client to some nodes, or to all.
func (f *fleet) dial(o *outsider, names ...string) *outsider {
	if names == nil {
		names = []string{"a", "b", "c"}
	}
	doors := make(map[string]*bufconn.Listener)
	cfg := api.ClientConfig{Leases: true, Fallback: api.FallbackDeny, Deadline: 100 * time.Millisecond}
	cfg.Dialer = func(ctx context.Context, addr string) (net.Conn, error) { return doors[addr].DialContext(ctx) }
	losses := machine.Rand(f.t, f.dialed.Add(1))
	var serving sync.WaitGroup
	f.t.Cleanup(serving.Wait)
	for _, name := range names {
		n, l := f.get(name).Node, bufconn.Listen(1<<13)
		s := grpc.NewServer(grpc.UnaryInterceptor(o.way(name, losses)), grpc.WaitForHandlers(true), api.AllowPings(), grpc.ReadBufferSize(0))
		if o.old {
			api.Register(s, n, nil)
		} else {
			api.RegisterLending(s, n, n, nil)
		}
		api.RegisterHealth(s).Resume()
		serving.Go(func() { s.Serve(l) })
		f.t.Cleanup(s.Stop)
		doors[name+":1"], cfg.Endpoints = l, append(cfg.Endpoints, name+":1")
	}
	if o.config != nil {
		o.config(&cfg)
	}
	var err error
	if o.Client, err = api.Dial(cfg); err != nil {
		f.t.Fatal(err)
	}
	f.t.Cleanup(func() { o.Close() })
	return o
}

// way is the network between a client and a node.
func (o *outsider) way(to string, losses *rand.Rand) grpc.UnaryServerInterceptor {
	from := &peer.Peer{Addr: &net.TCPAddr{IP: net.IPv6loopback, Zone: fmt.Sprintf("%p", o)}} // each client is a caller of its own
	lost := status.Error(codes.Unavailable, "lost")
	return func(ctx context.Context, in any, _ *grpc.UnaryServerInfo, serve grpc.UnaryHandler) (any, error) {
		leases := in.(*drosselv1.CheckBatchRequest).GetLeases()
		isLost := func() bool { return o.cut.Load() || len(leases) > 0 && losses.Int64N(100) < o.loses.Load() }
		if o.silent.Load() == to {
			<-ctx.Done()
			return nil, ctx.Err()
		}
		if time.Sleep(500 * time.Microsecond); isLost() {
			return nil, lost
		}
		for _, r := range leases {
			if o.lie != nil && r.Purse != nil {
				o.lie(r)
			}
		}
		o.calls[to[0]-'a'].Add(1)
		out, err := serve(peer.NewContext(ctx, from), in)
		if isLost() {
			return nil, lost
		}
		if answer, ok := out.(*drosselv1.CheckBatchResponse); ok && o.deaf {
			for _, g := range answer.GetGrants() {
				if g.Turn != nil {
					g.Turn.DenyFor = 0
				}
				if g.Answer != nil {
					g.Answer.DenyFor, g.Answer.Next = 0, 0
				}
			}
		}
		return out, err
	}
}

// drive has a client check a key so often a second, and holds what it admits against the reference.
func (f *fleet) drive(o *outsider, g *fleetGroup, perSec float64) *outsider {
	r := rand.New(rand.NewPCG(f.random.Uint64(), 0))
	f.loading.Go(func() {
		for !f.stop.Load() {
			if time.Sleep(time.Duration(r.ExpFloat64() / perSec * float64(time.Second))); o.rests.Load() {
				continue
			}
			f.loading.Go(func() {
				if d, _ := o.Check(context.Background(), g.request()); d.Allowed {
					o.admitted.Add(1)
					g.admit(bucket.Instant(time.Since(f.began)), false)
				}
			})
		}
	})
	return o
}

// repeat makes a check every 5 ms for a time, and returns the last decision.
func (o *outsider) repeat(t *testing.T, req policy.Request, within time.Duration) (d policy.Decision) {
	t.Helper()
	for end := time.Now().Add(within); time.Now().Before(end); time.Sleep(5 * time.Millisecond) {
		var err error
		if d, err = o.Check(t.Context(), req); err != nil {
			t.Fatal(err)
		} else if d.Allowed {
			o.admitted.Add(1)
		}
	}
	return d
}

// look returns how a key stands at its owner.
func (f *fleet) look(g *fleetGroup) policy.Decision {
	req := g.request()
	req.CheckOnly = true
	d, err := f.living()[0].Check(context.Background(), req)
	if err != nil {
		f.t.Fatal(err)
	}
	return d
}
