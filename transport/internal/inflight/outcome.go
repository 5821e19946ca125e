package inflight

import (
	"cmp"
	"context"
	"net/http"
	"sync/atomic"
	"time"

	"github.com/drossel-dev/drossel/bucket/policy"
)

// MaxWait converts an Options.MaxWait to a Request.MaxWait. In the option, 0 means the policy's
// limit and a negative value means no waiting.
func MaxWait(option time.Duration) time.Duration {
	return min(max(0, cmp.Or(option, policy.AnyWait)), policy.AnyWait)
}

// IsFailure reports whether an HTTP status means that the backend is broken or overloaded. 501 and
// 505 do not, because any client can provoke them.
func IsFailure(status int) bool {
	return status == http.StatusTooManyRequests ||
		status >= http.StatusInternalServerError && status != http.StatusNotImplemented &&
			status != http.StatusHTTPVersionNotSupported
}

// Fail makes End report that the backend failed.
func (c *Call) Fail() {
	if c != nil {
		c.outcome = policy.WithFailure
	}
}

// Abandon makes End report that the caller gave up before any response.
func (c *Call) Abandon() {
	if c != nil {
		c.outcome = policy.WithAbandonment
	}
}

// Establish reports that a stream is established, which ends it for policies with protect. It may be
// called repeatedly and concurrently, after Begin.
func (c *Call) Establish() {
	if c != nil && c.slot != nil {
		c.slot.Establish()
	}
}

type callKey struct{}

// Excuse marks the request in ctx as ended by the limiter itself, so that enclosing Calls do not
// report a backend failure. Otherwise one client that exceeds an inner limit could open the circuit
// breaker for everyone.
func Excuse(ctx context.Context) {
	for c, _ := ctx.Value(callKey{}).(*Call); c != nil; c = c.outer {
		c.excused.Store(true)
	}
}

// A Stream establishes the Calls of one long-lived request together. It is safe for concurrent use.
type Stream struct {
	Calls       []*Call
	established atomic.Bool
}

// Establish calls Call.Establish for all calls, once.
func (s *Stream) Establish() {
	if !s.established.Swap(true) {
		for _, call := range s.Calls {
			call.Establish()
		}
	}
}

// EstablishAfter calls Establish after d, unless stop is called before.
func (s *Stream) EstablishAfter(d time.Duration) (stop func() bool) {
	if s.established.Load() {
		return func() bool { return false }
	}
	return time.AfterFunc(d, s.Establish).Stop
}
