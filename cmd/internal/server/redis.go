package server

import (
	"context"
	"fmt"
	"net"
	"strconv"
	"sync/atomic"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/spf13/pflag"

	"github.com/drossel-dev/drossel/bucket/cell"
	"github.com/drossel-dev/drossel/node"
	"github.com/drossel-dev/drossel/transport/access"
	"github.com/drossel-dev/drossel/transport/door"
	"github.com/drossel-dev/drossel/transport/resp"
)

// redisListenerFlags configures the listener that speaks the Redis protocol.
type redisListenerFlags struct {
	addr, advertise string
	server          atomic.Pointer[resp.Server] // nil until the listener is bound
	announced       atomic.Value                // a string, once the node has started
}

// refusals returns what the listener has refused, and how often in all.
func (f *redisListenerFlags) refusals() ([]resp.Refusal, uint64) {
	if s := f.server.Load(); s != nil {
		return s.Refusals()
	}
	return nil, 0
}

func (f *redisListenerFlags) metric() prometheus.Collector {
	return prometheus.NewCounterFunc(prometheus.CounterOpts{
		Name: "drossel_redis_door_refused_total",
		Help: "Scripts and commands that the Redis listener has refused because it does not serve them.",
	}, func() float64 {
		_, total := f.refusals()
		return float64(total)
	})
}

func (f *redisListenerFlags) addTo(flags *pflag.FlagSet) {
	flags.StringVar(&f.addr, "redis-listen", "",
		"`HOST:PORT` of the Redis listener, which serves rate limiting libraries written for Redis; see drossel "+
			"redis --help")
	flags.StringVar(&f.advertise, "redis-advertise", "",
		"`HOST:PORT` at which Redis Cluster clients reach --redis-listen (default: that address, with the host of"+
			" --peer-advertise in place of 0.0.0.0)")
}

func (f *redisListenerFlags) validate() error {
	if f.advertise == "" {
		return nil
	}
	host, port, _ := net.SplitHostPort(f.advertise)
	if n, err := strconv.ParseUint(port, 10, 16); err != nil || n == 0 || host == "" || f.addr == "" {
		return fmt.Errorf("--redis-advertise is %q, want HOST:PORT, together with --redis-listen", f.advertise)
	}
	return nil
}

// advertisedAddr returns the address to give to Redis Cluster clients. For a listener on all interfaces
// it takes the first host of nodeAddrs that names an interface, and returns "" if that is loopback.
func (f *redisListenerFlags) advertisedAddr(listenAddr string, nodeAddrs ...string) string {
	host, port, _ := net.SplitHostPort(listenAddr)
	switch {
	case f.advertise != "":
		return f.advertise
	case !net.ParseIP(host).IsUnspecified():
		return listenAddr
	}
	for _, addr := range nodeAddrs {
		if host, _, _ = net.SplitHostPort(addr); host == "" || net.ParseIP(host).IsUnspecified() {
			continue
		}
		if node.OffLoopback(addr) {
			return net.JoinHostPort(host, port)
		}
		break
	}
	return ""
}

// announceRedis gives the other members the address of the Redis listener. The node has started.
func (o *Options) announceRedis(ls *listeners, n *node.Node) {
	if ls.redisAddr == "" {
		return
	}
	addr := o.redisListener.advertisedAddr(ls.redisAddr, o.node.PeerAdvertise, n.PeerAddr(), n.GossipAddr())
	o.redisListener.announced.Store(addr)
	n.AnnounceRedisDoor(addr)
}

// setUpRedis binds --redis-listen and creates its server, if the flag is set.
func (o *Options) setUpRedis(ls *listeners, n *node.Node) error {
	if o.redisListener.addr == "" {
		return nil
	}
	l, err := ls.bind("--redis-listen", o.redisListener.addr)
	if err != nil {
		return err
	}
	ls.redisAddr, ls.counts[door.Redis] = l.Addr().String(), new(door.Counts)
	cells, hook := ls.gateways.Redis(access.Cells(counters{n, ls.counts[door.Redis]}, n, n.Policies),
		ls.shares.hook(o.access.hook(ls.redisAddr)))
	ls.redis = resp.NewServer(resp.Config{
		Cells:        cells,
		ScriptCells:  n,
		Authenticate: hook,
		Doors:        n.RedisDoors,
		Self: func() string {
			addr, _ := o.redisListener.announced.Load().(string)
			return addr
		},
		ConnContext: withRemoteAddr,
		Logger:      o.node.Logger,
	})
	o.redisListener.server.Store(ls.redis)
	ls.redisListener = o.access.tls.wrap(l)
	return nil
}

// counters counts the calls of the Redis listener, and rejects those from an access token that has too many
// connections. That bounds its concurrent calls too, because a connection runs one batch at a time.
type counters struct {
	door.Cells
	counts *door.Counts
}

// ApplyCells implements door.Cells.
func (c counters) ApplyCells(ctx context.Context, calls []cell.Call) {
	defer c.counts.RecordCells(ctx, door.Uptime(), calls)
	_, _, err := callerOf(ctx)
	if err == nil {
		c.Cells.ApplyCells(ctx, calls)
		return
	}
	for i := range calls {
		calls[i].Err = err
	}
}
