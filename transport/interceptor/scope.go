package interceptor

import (
	"context"
	"strings"
	"sync"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/metadata"

	"github.com/drossel-dev/drossel/bucket/policy"
	"github.com/drossel-dev/drossel/transport/headers"
	"github.com/drossel-dev/drossel/transport/internal/nested"
)

// A scope is the context of a call inside one interceptor. Chained interceptors find each other
// through their scopes, and the outermost one reports the decisions of all.
type scope struct {
	nested.Admission
	limiter *limiter
	method  string
	root    *scope // the outermost
	// outer is the enclosing scope whose charges also cover this one, or nil. Only the first call
	// that a handler makes gets it, so a handler cannot dispatch further calls past the limit.
	outer *scope

	// Only the root uses these.
	mu       sync.Mutex
	reported bool
	decided  bool              // Decision is set
	further  []policy.Decision // the decisions after the first
}

type scopeKey struct{}

// Value implements context.Context.
func (s *scope) Value(key any) any {
	if key == (scopeKey{}) {
		return s
	}
	return s.Admission.Value(key)
}

// enter returns the scope of a call.
func (l *limiter) enter(ctx context.Context, method string) *scope {
	s := &scope{limiter: l, method: method}
	s.root = s
	// A handler may pass its context to another call in the process.
	if outer, _ := ctx.Value(scopeKey{}).(*scope); outer != nil && outer.method == method {
		s.root = outer.root
		if nested.Outer(ctx) == &outer.Admission {
			s.outer = outer
		}
	}
	s.Init(ctx, s.outerAdmission(), nil, nil)
	return s
}

func (s *scope) outerAdmission() *nested.Admission {
	if s.outer == nil {
		return nil
	}
	return &s.outer.Admission
}

// isRepeated reports whether the same interceptor has seen the call already.
func (s *scope) isRepeated() bool {
	for outer := s.outer; outer != nil; outer = outer.outer {
		if outer.limiter == s.limiter {
			return true
		}
	}
	return false
}

// leave ends a scope whose call returns err.
func (s *scope) leave(err error) {
	if s == s.root {
		s.report(err == nil)
	}
}

// add records a decision for the report.
func (s *scope) add(d *policy.Decision) {
	s = s.root
	s.mu.Lock()
	defer s.mu.Unlock()
	switch {
	case s.reported:
	case s.decided:
		s.further = append(s.further, *d)
	default:
		s.Decision, s.decided = *d, true
	}
}

// report sets the rate limit metadata of the call, once. It may go into the header only if one is sent
// anyway: a header in front of an error keeps clients from retrying.
func (s *scope) report(inHeader bool) {
	s = s.root
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.reported {
		return
	}
	s.reported = true
	if !s.decided {
		return
	}
	all := append([]policy.Decision{s.Decision}, s.further...)
	if md := metadataOf(all); md != nil && (!inHeader || grpc.SetHeader(s.Context, md) != nil) {
		_ = grpc.SetTrailer(s.Context, md) // fails only if the caller has disconnected
	}
}

// metadataOf returns the fields of draft-ietf-httpapi-ratelimit-headers-06 and x-ratelimit-shadow, or nil.
func metadataOf(ds []policy.Decision) metadata.MD {
	fields := headers.Fields([]headers.Style{headers.Draft06}, time.Time{}, ds...) // that style has no dates
	if len(fields) == 0 {
		return nil
	}
	md, values := make(metadata.MD, len(fields)), make([]string, len(fields))
	for i, f := range fields {
		values[i] = f.Value
		md[metadataKey(f.Name)] = values[i : i+1 : i+1]
	}
	return md
}

// metadataKey is strings.ToLower, without an allocation for the usual fields.
func metadataKey(name string) string {
	switch name {
	case "RateLimit-Policy":
		return "ratelimit-policy"
	case "RateLimit-Limit":
		return "ratelimit-limit"
	case "RateLimit-Remaining":
		return "ratelimit-remaining"
	case "RateLimit-Reset":
		return "ratelimit-reset"
	}
	return strings.ToLower(name)
}
