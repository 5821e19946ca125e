package interceptor_test

import (
	"context"
	"testing"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/drossel-dev/drossel/bucket/policy"
	"github.com/drossel-dev/drossel/transport/interceptor"
)

type keyVerifier struct{ err error }

func (v keyVerifier) Check(context.Context, policy.Request) (policy.Decision, error) {
	if v.err != nil {
		return policy.Decision{}, v.err
	}
	return policy.Decision{Allowed: true, User: &policy.APIKey{Tenant: "acme"}}, nil
}

func TestAuthenticate(t *testing.T) {
	opt := interceptor.Options{Authenticate: true, OnError: func(context.Context, string, error) error { return nil }}
	info := &grpc.UnaryServerInfo{FullMethod: "/shop.Orders/List"}
	tenantOf := func(ctx context.Context, _ any) (any, error) {
		id, _ := interceptor.IdentityOf(ctx)
		return id.Tenant, nil
	}
	if got, err := interceptor.Unary(keyVerifier{}, opt)(t.Context(), nil, info, tenantOf); got != "acme" {
		t.Errorf("the handler sees %v, %v, want acme", got, err)
	}
	_, err := interceptor.Unary(keyVerifier{policy.ErrUnavailable}, opt)(t.Context(), nil, info, tenantOf)
	if status.Code(err) != codes.Unavailable {
		t.Errorf("during an outage: %v, want UNAVAILABLE", err)
	}
}
