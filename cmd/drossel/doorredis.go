package main

import (
	"context"
	"fmt"
	"net"
	"strconv"

	"github.com/spf13/pflag"

	"github.com/drossel-dev/drossel/bucket/cell"
	"github.com/drossel-dev/drossel/node"
	"github.com/drossel-dev/drossel/transport/access"
	"github.com/drossel-dev/drossel/transport/door"
	"github.com/drossel-dev/drossel/transport/resp"
)

// redisDoorFlags are what serve is told about the door that speaks the Redis protocol.
type redisDoorFlags struct{ addr, advertise string }

func (f *redisDoorFlags) addTo(flags *pflag.FlagSet) {
	flags.StringVar(&f.addr, "redis-door", "", "`HOST:PORT` at which the node answers limiter libraries as Redis would; see drossel redis --help (default: none)")
	flags.StringVar(&f.advertise, "redis-door-advertise", "", "`HOST:PORT` at which cluster clients reach --redis-door (default: that address, with the host of --peer-advertise in place of 0.0.0.0)")
}

func (f *redisDoorFlags) wrong() error {
	if f.advertise == "" {
		return nil
	}
	host, port, _ := net.SplitHostPort(f.advertise)
	if n, err := strconv.ParseUint(port, 10, 16); err != nil || n == 0 || host == "" || f.addr == "" {
		return fmt.Errorf("--redis-door-advertise is %q, want HOST:PORT, and --redis-door with it", f.advertise)
	}
	return nil
}

// announced returns the address that cluster clients are told, given those of the listener and of the node's peer port. It is "" if the
// node knows none that reaches as far as the door does.
func (f *redisDoorFlags) announced(listens, peer string) string {
	host, port, _ := net.SplitHostPort(listens)
	switch {
	case f.advertise != "":
		return f.advertise
	case !net.ParseIP(host).IsUnspecified():
		return listens
	case peer == "" || !node.OffLoopback(peer):
		return ""
	}
	host, _, _ = net.SplitHostPort(peer)
	return net.JoinHostPort(host, port)
}

// openRedisDoor listens at --redis-door, if that is set.
func (f *serveFlags) openRedisDoor(d *doors, n *node.Node) error {
	if f.redisDoor.addr == "" {
		return nil
	}
	l, err := d.listenAt("--redis-door", f.redisDoor.addr)
	if err != nil {
		return err
	}
	d.redisAddr, d.counts[door.Redis] = l.Addr().String(), new(door.Counts)
	d.redis = resp.NewServer(resp.Config{
		Cells:        access.Cells(d.counts[door.Redis].OfCells(sharedCells{n}), n, n.Policies),
		Authenticate: d.shares.hook(f.access.hook(d.redisAddr)),
		Doors:        n.RedisDoors,
		ConnContext: func(ctx context.Context, c net.Conn) context.Context {
			return context.WithValue(ctx, connectedKey{}, c.RemoteAddr())
		},
	})
	d.redisListener = f.access.tls.over(l)
	return nil
}

// sharedCells are for callers that do not have too many connections. That bounds their calls too: a connection has one batch at a time.
type sharedCells struct{ door.Cells }

// ApplyCells implements door.Cells.
func (s sharedCells) ApplyCells(ctx context.Context, calls []cell.Call) {
	_, _, err := callerOf(ctx)
	if err == nil {
		s.Cells.ApplyCells(ctx, calls)
		return
	}
	for i := range calls {
		calls[i].Err = err
	}
}
