package api

import (
	"context"
	"sync/atomic"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/stats"
	"google.golang.org/grpc/status"

	"github.com/drossel-dev/drossel/transport/api/drosselv1"
)

// When a node begins to stop, gRPC fails calls a moment before the client learns of it. Such a call has
// the same status as one whose response was lost, but it is safe to send to another node.

type sentKey struct{}

// trackSending returns the context for one call, and what is known of it afterwards.
func trackSending(ctx context.Context) (context.Context, *trackedCall) {
	call := new(trackedCall)
	return context.WithValue(ctx, sentKey{}, call), call
}

type trackedCall struct {
	sent     atomic.Bool // a node may have applied it
	answered atomic.Bool // its status has come from the other side, and not from a broken connection
}

// mayRepeat reports whether a check of a call that has failed with err may go to another node.
func (c *trackedCall) mayRepeat(check *drosselv1.CheckRequest, err error) bool {
	if !c.sent.Load() || len(check.GetRequestId()) > 0 {
		return true
	}
	// A proxy has reached no node. If its node has crashed instead, the check may count twice.
	return c.answered.Load() && status.Code(err) == codes.Unavailable && !check.GetRefund()
}

// sendTracker is the stats.Handler behind trackSending.
type sendTracker struct{}

func (sendTracker) HandleRPC(ctx context.Context, event stats.RPCStats) {
	call, ok := ctx.Value(sentKey{}).(*trackedCall)
	if !ok {
		return
	}
	switch event.(type) {
	case *stats.Begin: // with retries disabled, gRPC begins again only if the server did not process the call
		call.sent.Store(false)
	case *stats.OutHeader:
		call.sent.Store(true)
	case *stats.InTrailer:
		call.answered.Store(true)
	}
}

func (sendTracker) TagRPC(ctx context.Context, _ *stats.RPCTagInfo) context.Context   { return ctx }
func (sendTracker) TagConn(ctx context.Context, _ *stats.ConnTagInfo) context.Context { return ctx }
func (sendTracker) HandleConn(context.Context, stats.ConnStats)                       {}
