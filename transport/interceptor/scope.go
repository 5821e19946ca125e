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
)

// A scope is the context of a call inside one interceptor. Chained interceptors find each other by it,
// and the outermost reports all their decisions.
type scope struct {
	context.Context
	by     *limiter
	method string
	outer  *scope // nil in the outermost
	root   *scope // the outermost

	// Only the root uses these.
	mu        sync.Mutex
	reported  bool
	decisions []policy.Decision
	first     [1]policy.Decision // backs decisions
}

type scopeKey struct{}

// Value implements context.Context.
func (s *scope) Value(key any) any {
	if key == (scopeKey{}) {
		return s
	}
	return s.Context.Value(key)
}

// enter returns the scope of a call, or nil if l has admitted it already.
func (l *limiter) enter(ctx context.Context, method string) *scope {
	outer, _ := ctx.Value(scopeKey{}).(*scope)
	if outer == nil || outer.method != method { // a handler may pass its context to another call in the process
		s := &scope{Context: ctx, by: l, method: method}
		s.root, s.decisions = s, s.first[:0]
		return s
	}
	for s := outer; s != nil; s = s.outer {
		if s.by == l {
			return nil
		}
	}
	return &scope{Context: ctx, by: l, method: method, outer: outer, root: outer.root}
}

// leave ends a scope whose call returns err.
func (s *scope) leave(err error) {
	if s.outer == nil {
		s.report(err == nil)
	}
}

// add notes a decision for the report.
func (s *scope) add(d *policy.Decision) {
	s = s.root
	s.mu.Lock()
	defer s.mu.Unlock()
	if !s.reported {
		s.decisions = append(s.decisions, *d)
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
	if md := metadataOf(s.decisions); md != nil && (!inHeader || grpc.SetHeader(s.Context, md) != nil) {
		_ = grpc.SetTrailer(s.Context, md) // it fails if the caller has left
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
