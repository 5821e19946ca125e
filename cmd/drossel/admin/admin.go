package admin

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"slices"
	"time"

	"github.com/drossel-dev/drossel/bucket/policy"
	"github.com/drossel-dev/drossel/cmd/internal/api"
	"github.com/drossel-dev/drossel/cmd/internal/cli"
	"github.com/drossel-dev/drossel/cmd/internal/doctor"
	"github.com/drossel-dev/drossel/node"
	"github.com/drossel-dev/drossel/transport/access"
	"github.com/drossel-dev/drossel/transport/door"
	"github.com/drossel-dev/drossel/transport/web"
)

// Config configures Handler. The zero value is valid.
type Config struct {
	// Token may do everything at this node, like the daemon's --admin-token-file. It has at least 16
	// characters. The cluster's own tokens work with or without it.
	Token string
	// AllowedHosts lists further host names of this node, such as "*.example.com". Requests without a token
	// are refused for other public names, to prevent DNS rebinding.
	AllowedHosts []string
	// Logger receives server errors and refused callers. The default is slog.Default.
	Logger *slog.Logger
}

var errNoToken = fmt.Errorf("%w: callers from other machines need a token, and this cluster has none: run drossel "+
	"token new on this machine, or set admin.Config.Token", door.ErrUnauthenticated)

// Handler returns the handler for n. From now on n keeps its denials, so that they can be explained: see
// node.Config.KeepDenials. The error says what is wrong with cfg.
func Handler(n *node.Node, cfg Config) (http.Handler, error) {
	if n == nil {
		return nil, errors.New("there is no node in this process: the daemons serve their own dashboard")
	}
	hosts := &api.HostCheck{Allowed: slices.Clone(cfg.AllowedHosts)}
	if err := hosts.Prepare("admin.Config.AllowedHosts", n.Name()); err != nil {
		return nil, err
	}
	var own []access.Hash
	if cfg.Token != "" {
		token, err := cli.ParseToken("admin.Config.Token", []byte(cfg.Token))
		if err != nil {
			return nil, err
		}
		own = append(own, access.HashOf(token))
	}
	n.KeepDenials()
	admin := &api.Admin{Node: n, Logger: cmp.Or(cfg.Logger, slog.Default()), HasOwnToken: own != nil}
	routes, _ := admin.Config(new(doctor.Probe))
	handler := web.Handler(limiter{n}, routes)

	guard := access.New(access.Config{
		Now: time.Now, Book: n.Tokens, Learned: n.KnowsTokens, Own: own, Routes: api.Roles(), Logger: routes.Logger,
	})
	protected := func(loopback bool) http.Handler {
		return door.Handler(guard.Hook(access.Door{Loopback: loopback, Anonymous: func(c *door.Caller, needed access.Role) error {
			if !loopback && (node.OffLoopback(c.Address) || door.IsForwarded(c.Header)) {
				return errNoToken
			}
			return hosts.Check(c, needed, true) // the caller is on this machine
		}}), handler)
	}
	onLoopback, exposed := protected(true), protected(false)
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if listensOnLoopback(r) && !door.IsForwarded(r.Header.Values) {
			onLoopback.ServeHTTP(w, r)
		} else {
			exposed.ServeHTTP(w, r)
		}
	}), nil
}

// A limiter decides the checks that access tokens permit.
type limiter struct{ node *node.Node }

func (l limiter) Check(ctx context.Context, req policy.Request) (policy.Decision, error) {
	var refusals door.Refusals
	if len(access.Enforce(ctx, l.node, door.Check, []policy.Request{req}, &refusals)) > 0 {
		return l.node.Check(ctx, req)
	}
	result := refusals.Merge(nil)[0]
	return result.Decision, result.Err
}

func (l limiter) CheckBatch(ctx context.Context, reqs []policy.Request) []policy.Result {
	var refusals door.Refusals
	permitted := access.Enforce(ctx, l.node, door.Batch, reqs, &refusals)
	return refusals.Merge(l.node.CheckBatch(ctx, permitted))
}

// listensOnLoopback reports whether r arrived at a loopback address, and its server names no other one.
func listensOnLoopback(r *http.Request) bool {
	server, _ := r.Context().Value(http.ServerContextKey).(*http.Server)
	local, _ := r.Context().Value(http.LocalAddrContextKey).(*net.TCPAddr)
	return server != nil && local != nil && local.IP.IsLoopback() && (server.Addr == "" || !node.OffLoopback(server.Addr))
}
