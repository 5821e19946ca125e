package api

import (
	"context"
	"fmt"
	"log/slog"
	"net"

	"google.golang.org/grpc"
	"google.golang.org/grpc/peer"

	"github.com/drossel-dev/drossel/bucket/policy"
	"github.com/drossel-dev/drossel/transport/api/drosselv1"
	"github.com/drossel-dev/drossel/transport/door"
	"github.com/drossel-dev/drossel/transport/lending"
)

// RegisterLending is Register for a server that lends tokens to clients with ClientConfig.Leases, and tells all clients its name, so that they find
// the owners of keys. lender is the node behind lim, in access.Lender if callers have tokens, or nil. Checks that a client decides do not pass
// lim, nor do those that lender decides in the client's turn.
func RegisterLending(s grpc.ServiceRegistrar, lim Limiter, lender lending.Lender, log *slog.Logger) {
	if log == nil {
		log = slog.New(slog.DiscardHandler)
	}
	srv := &server{lim: lim, lender: lender, log: log, queues: door.QueuesOf(lim)}
	if lender != nil {
		srv.name = door.Text(lender.Name())
	}
	drosselv1.RegisterRateLimiterServer(door.AnyText(s), srv)
}

// lend answers the lease requests of a call, and fills in the results of the checks that were decided with them.
func (s *server) lend(ctx context.Context, in []*drosselv1.LeaseRequest, results []*drosselv1.Result) (out []*drosselv1.LeaseGrant, err error) {
	if len(in) == 0 || s.lender == nil {
		return nil, nil
	}
	if len(in) > MaxBatch {
		return nil, fmt.Errorf("%w: %d leases in one batch, want at most %d: send several batches", policy.ErrInvalid, len(in), MaxBatch)
	}
	reqs := make([]lending.Request, len(in))
	for i := range in {
		if reqs[i], err = readLeaseRequest(in[i]); err != nil {
			return nil, fmt.Errorf("leases[%d]: %w", i, err)
		}
		if t := in[i].GetTurn(); t != nil && t.GetCheck() >= uint32(len(results)) {
			return nil, fmt.Errorf("leases[%d]: %w: the turn is for check %d, want one of the %d in the batch", i, policy.ErrInvalid, t.GetCheck(), len(results))
		}
	}
	for i, g := range s.lender.Lend(ctx, hostOf(ctx), reqs) {
		if t := in[i].GetTurn(); t != nil && g.Turn != nil {
			results[t.GetCheck()] = &drosselv1.Result{Result: &drosselv1.Result_Decision{Decision: decision(g.Turn.Decision)}}
		}
		out = append(out, grantMessage(&g))
	}
	return out, nil
}

// hostOf returns the address that a call comes from, without the port, or "".
func hostOf(ctx context.Context) (host string) {
	if p, ok := peer.FromContext(ctx); ok && p.Addr != nil {
		host, _, _ = net.SplitHostPort(p.Addr.String())
	}
	return host
}
