package main

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"slices"

	"google.golang.org/grpc"
	"google.golang.org/grpc/health"

	"github.com/drossel-dev/drossel/cmd/internal/traces"
	"github.com/drossel-dev/drossel/node"
	"github.com/drossel-dev/drossel/node/metrics"
	"github.com/drossel-dev/drossel/node/strict"
	"github.com/drossel-dev/drossel/transport/access"
	"github.com/drossel-dev/drossel/transport/door"
	"github.com/drossel-dev/drossel/transport/headers"
	"github.com/drossel-dev/drossel/transport/resp"
)

// doorNames are the doors there are.
var doorNames = []string{door.GRPC, door.HTTP, door.Auth, door.Envoy}

// doors are the servers of one node.
type doors struct {
	grpc, adminGRPC     *grpc.Server
	health              []*health.Server
	http, admin         *http.Server
	grpcAddr, httpAddr  string
	adminAddr           string
	redis               *resp.Server
	redisListener       net.Listener
	redisAddr           string
	listeners           []net.Listener
	serving             []func() error
	failed              chan error
	counts              metrics.Doors // of the doors that are open
	styles, envoyStyles []headers.Style
	shares              *shares
	envoyOld            *envoyOld      // nil: only Drossel is asked
	traces              *traces.Traces // nil: off
}

// wrongDoors says what is wrong with which doors are open, and where.
func (f *serveFlags) wrongDoors() (err error) {
	for _, name := range f.doors {
		if !slices.Contains(doorNames, name) {
			err = errors.Join(err, fmt.Errorf("--doors: there is no door %q, want some of %q", name, doorNames))
		}
	}
	if _, wrong := headers.ParseStyles(f.headers); wrong != nil {
		err = errors.Join(err, fmt.Errorf("--headers: %w", wrong))
	}
	if _, wrong := headers.ParseStyles(f.envoyHeaders); wrong != nil {
		err = errors.Join(err, fmt.Errorf("--envoy-headers: %w", wrong))
	}
	err = errors.Join(err, f.auth.wrong(), f.redisDoor.wrong(), f.wrongConnections(), f.envoyOld.prepare(f.grpc != "" && slices.Contains(f.doors, door.Envoy)))
	for _, d := range []struct{ flag, addr string }{{"--grpc", f.grpc}, {"--http", f.http}, {"--admin", f.access.admin}, {"--redis-door", f.redisDoor.addr}} {
		if _, _, wrong := net.SplitHostPort(d.addr); d.addr != "" && wrong != nil {
			err = errors.Join(err, fmt.Errorf("%s is %q, want HOST:PORT, or nothing for none: %w", d.flag, d.addr, wrong))
		} else if d.addr != "" && len(f.node.Secret) == 0 && !f.node.Insecure && node.OffLoopback(d.addr) {
			err = errors.Join(err, fmt.Errorf("%s is %s, off loopback, and there is no secret: listen on 127.0.0.1, "+
				"give all nodes one --secret-file, or say --insecure", d.flag, d.addr))
		}
	}
	if f.access.admin != "" && !isAnyPort(f.access.admin) && (f.access.admin == f.grpc || f.access.admin == f.http) {
		err = errors.Join(err, fmt.Errorf("--admin is %s, which is the address for checks: choose another, or leave it out to have both there", f.access.admin))
	}
	return err
}

// open listens, and makes the servers. What the flags say of doors is right.
func (f *serveFlags) open(n *node.Node, shared *strict.Client) (*doors, error) {
	d := &doors{failed: make(chan error, 8), counts: metrics.Doors{}, shares: newShares(f.connections, f.node.Logger)}
	d.shares.room.queues = door.QueuesOf(n)
	d.styles, _ = headers.ParseStyles(f.headers) // wrongDoors has nothing against them
	d.envoyStyles, _ = headers.ParseStyles(f.envoyHeaders)
	d.traces = traces.Start(n.Name(), f.node.Logger)
	for _, name := range f.doors {
		d.counts[name] = d.traces.NewCounts()
	}
	forGRPC, forHTTP, err := d.listen(f.grpc, f.http, &f.access.tls)
	if err != nil {
		d.close()
		return nil, err
	}
	forAdminGRPC, forAdmin, err := d.listenAdmin(&f.access)
	if err != nil {
		d.close()
		return nil, err
	}
	if d.envoyOld, err = f.envoyOld.open(n, f.node.Logger); err != nil {
		d.close()
		return nil, err
	}
	f.access.open(n, f.node.Logger)
	if err := f.openRedisDoor(d, n); err != nil {
		d.close()
		return nil, err
	}
	if forGRPC != nil {
		d.grpcAddr = forGRPC.Addr().String()
		f.openGRPC(d, n)
		d.serving = append(d.serving, func() error { return d.grpc.Serve(forGRPC) })
	}
	if forHTTP != nil {
		d.httpAddr = forHTTP.Addr().String()
		d.http = f.openHTTP(d, n, shared, d.shares.hook(f.access.hook(d.httpAddr)))
		d.serving = append(d.serving, func() error { return d.http.Serve(forHTTP) })
	}
	if forAdmin != nil {
		d.adminAddr = forAdmin.Addr().String()
		d.admin = f.openHTTP(d, n, shared, f.access.adminHook(d.adminAddr))
		f.openAdminGRPC(d, n)
		d.serving = append(d.serving, func() error { return d.admin.Serve(forAdmin) }, func() error { return d.adminGRPC.Serve(forAdminGRPC) })
	}
	return d, nil
}

// limiter returns the node as it is asked through a door; nil if that is not open.
func (d *doors) limiter(name string, n *node.Node) door.Limiter {
	if c := d.counts[name]; c != nil {
		return limiterWithPolicies{d.traces.Limiter(name, access.Limiter(c.Of(d.shares.limiter(n)), n)), n}
	}
	return nil
}

// serve lets callers in, to be told that the node is not ready.
func (d *doors) serve() {
	for _, serve := range d.serving {
		go func() { d.failed <- serve() }() // ends when drain or close stops the server
	}
}

func (d *doors) ready() {
	if d.redis != nil { // only now: its clients ask for no health, and connect again at once after a restart
		go func() { d.failed <- d.redis.Serve(d.redisListener) }()
	}
	for _, h := range d.health {
		h.Resume()
	}
}

func (d *doors) unready() {
	for _, h := range d.health {
		h.Shutdown()
	}
}

// drain ends the servers once what they do is done, or ctx ends.
func (d *doors) drain(ctx context.Context) {
	if d.redis != nil {
		d.redis.Shutdown(ctx)
	}
	for _, s := range []*http.Server{d.http, d.admin} {
		if s != nil {
			s.Shutdown(ctx)
		}
	}
	for _, s := range []*grpc.Server{d.grpc, d.adminGRPC} {
		if s != nil {
			stop := context.AfterFunc(ctx, s.Stop)
			s.GracefulStop()
			stop()
		}
	}
}

func (d *doors) close() {
	for _, l := range d.listeners { // those that were never served are nobody else's to close
		l.Close()
	}
	for _, s := range []*http.Server{d.http, d.admin} {
		if s != nil {
			s.Close()
		}
	}
	for _, s := range []*grpc.Server{d.grpc, d.adminGRPC} {
		if s != nil {
			s.Stop()
		}
	}
	if d.redis != nil {
		d.redis.Close()
	}
	d.envoyOld.close()
	d.traces.Close()
}
