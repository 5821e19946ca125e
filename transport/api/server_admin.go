package api

import (
	"context"
	"fmt"
	"log/slog"
	"strings"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/drossel-dev/drossel/bucket/policy"
	"github.com/drossel-dev/drossel/transport/api/drosselv1"
	"github.com/drossel-dev/drossel/transport/door"
)

// A LimitsStore stores per-key overrides, which replace the limits of a key's policy. Its methods
// must be safe for concurrent use. Errors that are the caller's fault wrap a sentinel of package
// policy.
type LimitsStore interface {
	// SetLimits sets or removes the overrides of keys. It returns one result per key, in the same
	// order.
	SetLimits(ctx context.Context, keys []policy.KeyLimits) []policy.KeyResult
	// Limits returns the key with its override in the Text field.
	Limits(ctx context.Context, key policy.KeyLimits) (policy.KeyLimits, policy.KeyResult, error)
	// ListLimits returns one page of the keys that have overrides.
	ListLimits(ctx context.Context, q policy.KeyQuery) (policy.KeyPage, error)
}

// RegisterLimits registers the services LimitsStore and LimitsList on s. log is as for Register.
func RegisterLimits(s grpc.ServiceRegistrar, store LimitsStore, log *slog.Logger) {
	drosselv1.RegisterLimitsStoreServer(s, &server{store: store, log: log})
	drosselv1.RegisterLimitsListServer(s, &server{store: store, log: log})
}

// SetLimits implements drosselv1.LimitsStoreServer.
func (s *server) SetLimits(ctx context.Context, in *drosselv1.SetLimitsRequest) (*drosselv1.SetLimitsResponse, error) {
	if n := len(in.GetKeys()); n > maxBatch {
		return nil, status.Errorf(codes.InvalidArgument, "%d keys in one call, want at most %d: send several calls",
			n, maxBatch)
	}
	keys := make([]policy.KeyLimits, len(in.GetKeys()))
	for i, k := range in.GetKeys() {
		keys[i] = keyFromProto(k.GetKey())
		keys[i].Text = k.GetLimits()
		keys[i].Force = k.GetForce()
	}
	out := &drosselv1.SetLimitsResponse{Results: make([]*drosselv1.KeyResult, 0, len(keys))}
	for _, r := range s.store.SetLimits(ctx, keys) {
		result := &drosselv1.KeyResult{}
		if r.Err != nil {
			s.logInternal(ctx, "setting an override", r.Err)
			result.Result = &drosselv1.KeyResult_Error{Error: errorToProto(r.Err)}
		} else {
			result.Result = &drosselv1.KeyResult_Stored{
				Stored: &drosselv1.Stored{
					Number: r.Number, Owner: r.Owner, Kept: r.Kept, Copied: r.Copied,
					Dropped: strings.Fields(r.Dropped),
				},
			}
		}
		out.Results = append(out.Results, result)
	}
	return out, nil
}

// GetLimits implements drosselv1.LimitsStoreServer.
func (s *server) GetLimits(ctx context.Context, in *drosselv1.GetLimitsRequest) (*drosselv1.GetLimitsResponse, error) {
	k, result, err := s.store.Limits(ctx, keyFromProto(in.GetKey()))
	switch {
	case err != nil:
		return nil, s.status(ctx, err)
	case k.Text == "":
		return nil, door.Status(fmt.Errorf("%w: the limits of policy %s apply", door.ErrNoOverride, k.Policy))
	}
	return &drosselv1.GetLimitsResponse{Limits: k.Text, Number: result.Number, Owner: result.Owner}, nil
}

func keyFromProto(k *drosselv1.LimitsKey) policy.KeyLimits {
	out := policy.KeyLimits{Policy: k.GetPolicy(), Parts: make([]string, len(k.GetParts()))}
	for i, part := range k.GetParts() {
		out.Parts[i] = string(part)
	}
	return out
}

// ListLimits implements drosselv1.LimitsListServer.
func (s *server) ListLimits(ctx context.Context, in *drosselv1.ListLimitsRequest) (*drosselv1.ListLimitsResponse, error) {
	page, err := s.store.ListLimits(ctx, policy.KeyQuery{
		Policy: in.GetPolicy(), Prefix: string(in.GetPrefix()), After: in.GetAfter(), Most: int(in.GetMost()),
	})
	out := &drosselv1.ListLimitsResponse{Next: page.Next, Unnamed: int64(page.Unnamed)}
	for i := range page.Keys {
		out.Keys = append(out.Keys, listedKeyToProto(&page.Keys[i]))
	}
	return out, s.status(ctx, err)
}

func listedKeyToProto(k *policy.ListedKey) *drosselv1.ListedKey {
	out := &drosselv1.ListedKey{Policy: k.Policy, Limits: k.Text, Number: k.Number}
	for i, part := range k.Parts {
		out.Parts = append(out.Parts, []byte(part))
		if k.Secret != nil && k.Secret[i] {
			out.Secret = append(out.Secret, int32(i))
		}
	}
	return out
}

// RegisterResetter registers the Resetter service for r on s. log is as for Register.
func RegisterResetter(s grpc.ServiceRegistrar, r door.Resetter, log *slog.Logger) {
	drosselv1.RegisterResetterServer(s, &server{resetter: r, log: log})
}

// Reset implements drosselv1.ResetterServer.
func (s *server) Reset(ctx context.Context, in *drosselv1.ResetRequest) (*drosselv1.ResetResponse, error) {
	req, err := requestFromProto(&drosselv1.CheckRequest{
		Policy: in.GetPolicy(), Key: in.GetKey(), Parts: in.GetParts(), Attributes: in.GetAttributes(),
	})
	if err != nil {
		return nil, s.status(ctx, err)
	}
	res, err := s.resetter.Reset(ctx, policy.ResetRequest{
		Policy: req.Policy, Parts: req.Parts, Attributes: req.Attributes, Name: in.GetName(), Inline: in.GetInline(),
	})
	return &drosselv1.ResetResponse{Cleared: res.Cleared}, s.status(ctx, err)
}

// RegisterPauser registers the Pauser service for p on s. log is as for Register.
func RegisterPauser(s grpc.ServiceRegistrar, p door.Pauser, log *slog.Logger) {
	drosselv1.RegisterPauserServer(s, &server{pauser: p, log: log})
}

// Pause implements drosselv1.PauserServer.
func (s *server) Pause(ctx context.Context, in *drosselv1.PauseRequest) (*drosselv1.PauseResponse, error) {
	req, err := requestFromProto(&drosselv1.CheckRequest{
		Policy: in.GetPolicy(), Key: in.GetKey(), Parts: in.GetParts(), Attributes: in.GetAttributes(), Limit: in.GetLimit(),
	})
	if err != nil {
		return nil, s.status(ctx, err)
	}
	left, err := s.pauser.Pause(ctx, req, in.GetDuration().AsDuration())
	return &drosselv1.PauseResponse{PausedFor: durationpb.New(left)}, s.status(ctx, err)
}
