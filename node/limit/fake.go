package limit

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/drossel-dev/drossel/bucket/policy"
)

// A Fake is a Backend for tests. It counts nothing, answers as it was last told, and records its
// requests. Pass it as Config.Using, or to package middleware or interceptor. The zero value allows
// everything. It is safe for concurrent use.
type Fake struct {
	mu       sync.Mutex
	decision *Decision // nil allows
	err      error
	requests []Request
	resets   []policy.ResetRequest
}

// AllowAll makes f allow requests.
func (f *Fake) AllowAll() { f.set(nil, nil) }

// AllowAs makes f allow requests as if they had a valid API key of id.
func (f *Fake) AllowAs(id Identity) {
	f.set(&Decision{Allowed: true, User: &policy.APIKey{User: id.User, Tenant: id.Tenant, Tier: id.Tier}}, nil)
}

// Deny makes f deny requests.
func (f *Fake) Deny(retryAfter time.Duration) { f.set(&Decision{RetryAfter: retryAfter}, nil) }

// RejectKey makes f deny requests as for an invalid API key. A middleware responds with 401.
func (f *Fake) RejectKey() { f.set(&Decision{Never: true, DecidedBy: policy.InvalidAPIKey}, nil) }

// Suspend makes f deny requests as for a suspended customer. A middleware responds with 403.
func (f *Fake) Suspend() { f.set(&Decision{Never: true, DecidedBy: policy.Suspended}, nil) }

// Fail simulates an outage: calls return an error that wraps policy.ErrUnavailable.
func (f *Fake) Fail() {
	f.set(nil, fmt.Errorf("%w: the fake simulates an outage", policy.ErrUnavailable))
}

func (f *Fake) set(d *Decision, err error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.decision, f.err = d, err
}

// Requests returns the checks that f has received, oldest first.
func (f *Fake) Requests() []Request {
	f.mu.Lock()
	defer f.mu.Unlock()
	return slices.Clone(f.requests)
}

// Resets returns the resets that f has received, oldest first.
func (f *Fake) Resets() []policy.ResetRequest {
	f.mu.Lock()
	defer f.mu.Unlock()
	return slices.Clone(f.resets)
}

// Check implements Backend.
func (f *Fake) Check(_ context.Context, req Request) (Decision, error) {
	req.Attributes = maps.Clone(req.Attributes)
	req.Costs = maps.Clone(req.Costs)
	req.Parts = slices.Clone(req.Parts)
	f.mu.Lock()
	defer f.mu.Unlock()
	f.requests = append(f.requests, req)
	d := Decision{Allowed: f.err == nil}
	if f.decision != nil {
		d = *f.decision
	}
	d.Policy = req.Policy
	return d, f.err
}

// Allow implements Backend.
func (f *Fake) Allow(ctx context.Context, name, key string) (bool, error) {
	d, err := f.Check(ctx, Request{Policy: name, Key: key})
	return d.Allowed, err
}

// Reset records req. It does not change how f answers.
func (f *Fake) Reset(_ context.Context, req policy.ResetRequest) (policy.ResetResult, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.resets = append(f.resets, req)
	return policy.ResetResult{}, f.err
}
