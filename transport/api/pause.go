package api

import (
	"context"
	"log/slog"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/drossel-dev/drossel/bucket/policy"
	"github.com/drossel-dev/drossel/transport/api/drosselv1"
	"github.com/drossel-dev/drossel/transport/door"
	"github.com/drossel-dev/drossel/transport/internal/sleep"
)

// RegisterPauser registers the Pauser service for p on s. log is as for Register.
func RegisterPauser(s grpc.ServiceRegistrar, p door.Pauser, log *slog.Logger) {
	if log == nil {
		log = slog.New(slog.DiscardHandler)
	}
	drosselv1.RegisterPauserServer(s, &pauseServer{pauser: p, common: server{log: log}})
}

type pauseServer struct {
	drosselv1.UnimplementedPauserServer
	pauser door.Pauser
	common server // converts and logs errors
}

// Pause implements drosselv1.PauserServer.
func (s *pauseServer) Pause(ctx context.Context, in *drosselv1.PauseRequest) (*drosselv1.PauseResponse, error) {
	req, err := requestFromProto(&drosselv1.CheckRequest{
		Policy: in.GetPolicy(), Key: in.GetKey(), Parts: in.GetParts(), Attributes: in.GetAttributes(), Limit: in.GetLimit(),
	})
	if err != nil {
		return nil, s.common.status(ctx, err)
	}
	left, err := s.pauser.Pause(ctx, req, in.GetDuration().AsDuration())
	if err != nil {
		return nil, s.common.status(ctx, err)
	}
	return &drosselv1.PauseResponse{PausedFor: durationpb.New(left)}, nil
}

// Pause has all nodes deny a key for d, like a node's Pause, and returns the rest of its pause. The Fallback
// does not apply, and the errors are those of Reset.
func (c *Client) Pause(ctx context.Context, req policy.Request, d time.Duration) (time.Duration, error) {
	key, err := requestToProto(&req)
	if err != nil {
		return 0, err
	}
	in := &drosselv1.PauseRequest{
		Policy: key.Policy, Key: key.Key, Parts: key.Parts, Attributes: key.Attributes, Limit: key.Limit,
		Duration: durationpb.New(d),
	}
	var out *drosselv1.PauseResponse
	err = c.change(ctx, "pause", func(ctx context.Context, e *endpoint) (err error) {
		out, err = e.pauses.Pause(ctx, in)
		return err
	})
	return out.GetPausedFor().AsDuration(), err
}

// awaitResume repeats a check of an inline limit that a pause has denied with d, for as long as it may wait.
// Such a limit has no queue, so the node does not defer the check.
func (c *Client) awaitResume(ctx context.Context, req policy.Request, d policy.Decision) (_ policy.Decision, err error) {
	begun := time.Now()
	deadline := begun.Add(req.MaxWait)
	if own, ok := ctx.Deadline(); ok && own.Before(deadline) {
		deadline = own
	}
	for err == nil && !d.Allowed && d.RetryAfter > 0 && d.RetryAfter < time.Until(deadline) {
		if err := sleep.For(ctx, min(d.RetryAfter, time.Second)); err != nil { // a reset may lift the pause
			return policy.Decision{}, err
		}
		d, err = c.Check(ctx, req)
		d.Waited = time.Since(begun)
	}
	return d, err
}
