package api

import (
	"context"
	"sync/atomic"

	"google.golang.org/grpc/stats"
)

// When a node begins to stop, gRPC fails calls a moment before the client learns of it. Such a call has
// the same status as one whose response was lost, but it is safe to send to another node.

type sentKey struct{}

// trackSending returns the context for one call. Afterwards, sent is false if no node can have applied it.
func trackSending(ctx context.Context) (_ context.Context, sent *atomic.Bool) {
	sent = new(atomic.Bool)
	return context.WithValue(ctx, sentKey{}, sent), sent
}

// sendTracker is the stats.Handler behind trackSending.
type sendTracker struct{}

func (sendTracker) HandleRPC(ctx context.Context, event stats.RPCStats) {
	sent, ok := ctx.Value(sentKey{}).(*atomic.Bool)
	if !ok {
		return
	}
	switch event.(type) {
	case *stats.Begin: // with retries disabled, gRPC begins again only if the server did not process the call
		sent.Store(false)
	case *stats.OutHeader:
		sent.Store(true)
	}
}

func (sendTracker) TagRPC(ctx context.Context, _ *stats.RPCTagInfo) context.Context   { return ctx }
func (sendTracker) TagConn(ctx context.Context, _ *stats.ConnTagInfo) context.Context { return ctx }
func (sendTracker) HandleConn(context.Context, stats.ConnStats)                       {}
