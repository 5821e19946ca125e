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
	"github.com/drossel-dev/drossel/transport/internal/backend"
	"github.com/drossel-dev/drossel/transport/lending"
)

// RegisterLending is like Register, but the server also leases tokens to clients with
// ClientConfig.Leases, and reports its node's name so that all clients can route checks to their
// owners. lender is the node behind lim, wrapped in access.Lender if callers use access tokens, or
// nil to disable both features. lim sees neither the checks that a client decides locally nor those
// that lender decides together with a lease request.
func RegisterLending(s grpc.ServiceRegistrar, lim Limiter, lender lending.Lender, log *slog.Logger) {
	srv := &server{lim: lim, lender: lender, log: log, queues: door.QueuesOf(lim), backend: backend.Of(lim)}
	if lender != nil {
		srv.name = door.Text(lender.Name())
	}
	drosselv1.RegisterRateLimiterServer(door.AnyText(s), srv)
}

// serveLeases answers the lease requests of a batch. It also fills in results for the checks that
// the lender decided with them.
func (s *server) serveLeases(
	ctx context.Context, in []*drosselv1.LeaseRequest, results []*drosselv1.Result,
) (out []*drosselv1.LeaseGrant, err error) {
	if len(in) == 0 || s.lender == nil {
		return nil, nil
	}
	if len(in) > maxBatch {
		return nil, fmt.Errorf("%w: %d leases in one batch, want at most %d: send several batches",
			policy.ErrInvalid, len(in), maxBatch)
	}
	reqs := make([]lending.Request, len(in))
	for i := range in {
		if reqs[i], err = leaseRequestFromProto(in[i]); err != nil {
			return nil, fmt.Errorf("leases[%d]: %w", i, err)
		}
		if t := in[i].GetTurn(); t != nil && t.GetCheck() >= uint32(len(results)) {
			return nil, fmt.Errorf("leases[%d]: %w: the turn is for check %d, want one of the %d in the batch",
				i, policy.ErrInvalid, t.GetCheck(), len(results))
		}
	}
	for i, g := range s.lender.Lend(ctx, peerHost(ctx), reqs) {
		if t := in[i].GetTurn(); t != nil && g.Turn != nil {
			results[t.GetCheck()] = decisionResult(g.Turn.Decision)
		}
		out = append(out, grantToProto(&g))
	}
	return out, nil
}

// peerHost returns the caller's address without the port, or "" if it is unknown.
func peerHost(ctx context.Context) (host string) {
	if p, ok := peer.FromContext(ctx); ok && p.Addr != nil {
		host, _, _ = net.SplitHostPort(p.Addr.String())
	}
	return host
}
