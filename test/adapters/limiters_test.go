package adapters

import (
	"context"
	"log/slog"
	"net"
	"sync/atomic"
	"testing"

	"google.golang.org/grpc"
	"google.golang.org/grpc/test/bufconn"

	"github.com/drossel-dev/drossel/bucket/policy"
	"github.com/drossel-dev/drossel/node"
	"github.com/drossel-dev/drossel/node/single"
	"github.com/drossel-dev/drossel/ring"
	"github.com/drossel-dev/drossel/transport/api"
	"github.com/drossel-dev/drossel/transport/llm"
	"github.com/drossel-dev/drossel/transport/middleware"
)

var quiet = slog.New(slog.DiscardHandler)

type limiter interface {
	middleware.Checker
	llm.Limiter
}

// A backend is a running limiter.
type backend struct {
	limiter
	stop func()
	hang func() // stops answering; the same as stop for a limiter in the process
}

// backends start a limiter with these policies, or with none for "".
var backends = map[string]func(t *testing.T, policies string) backend{
	"single": func(t *testing.T, policies string) backend {
		l, err := single.New(single.Config{Policies: parse(t, policies)})
		return start(t, l, err)
	},
	"node":   startNode,
	"client": clientWith(api.ClientConfig{}),
}

func parse(t *testing.T, policies string) *policy.Set {
	if policies == "" {
		return nil
	}
	set, err := policy.Parse("test.yaml", []byte("{version: 1, policies: {"+policies+"}}"))
	if err != nil {
		t.Fatal(err)
	}
	return set
}

func start(t *testing.T, l interface {
	limiter
	Start(context.Context) error
	Close() error
}, err error) backend {
	if err == nil {
		err = l.Start(t.Context())
	}
	if err != nil {
		t.Fatal(err)
	}
	stop := func() { l.Close() }
	t.Cleanup(stop)
	return backend{l, stop, stop}
}

func startNode(t *testing.T, policies string) backend {
	n, err := node.New(node.Config{Policies: parse(t, policies), Ring: ring.Params{Partitions: 4}})
	return start(t, n, err)
}

func clientWith(cfg api.ClientConfig) func(*testing.T, string) backend {
	return func(t *testing.T, policies string) backend {
		var hangs atomic.Bool
		server := grpc.NewServer(api.AllowPings(), grpc.UnaryInterceptor(
			func(ctx context.Context, in any, _ *grpc.UnaryServerInfo, next grpc.UnaryHandler) (any, error) {
				if hangs.Load() {
					<-ctx.Done()
					return nil, ctx.Err()
				}
				return next(ctx, in)
			}))
		n, l := startNode(t, policies).limiter.(*node.Node), bufconn.Listen(1<<14)
		api.Register(server, n, nil)
		api.RegisterReservations(server, n, nil)
		api.RegisterHealth(server).Resume()
		go server.Serve(l)
		t.Cleanup(server.Stop)
		cfg := cfg
		cfg.Endpoints, cfg.Logger = []string{"node:1"}, quiet
		cfg.Dialer = func(ctx context.Context, _ string) (net.Conn, error) { return l.DialContext(ctx) }
		c, err := api.Dial(cfg)
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { c.Close() })
		return backend{c, server.Stop, func() { hangs.Store(true) }}
	}
}
