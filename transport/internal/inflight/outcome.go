package inflight

import (
	"cmp"
	"context"
	"net/http"
	"time"

	"github.com/drossel-dev/drossel/bucket/policy"
)

// MaxWait returns the Request.MaxWait for an Options.MaxWait, where 0 is "as the policy says" and a negative time is "not at all".
func MaxWait(option time.Duration) time.Duration {
	return min(max(0, cmp.Or(option, policy.AnyWait)), policy.AnyWait)
}

// IsFailure says whether a status of HTTP means that the backend is broken or overloaded. Any client can get 501 and 505 by a wrong request.
func IsFailure(status int) bool {
	return status == http.StatusTooManyRequests ||
		status >= http.StatusInternalServerError && status != http.StatusNotImplemented && status != http.StatusHTTPVersionNotSupported
}

// Fail has End say that the backend has failed.
func (c *Call) Fail() {
	if c != nil {
		c.outcome = policy.WithFailure
	}
}

// Abandon has End report that the caller gave up before any answer.
func (c *Call) Abandon() {
	if c != nil {
		c.outcome = policy.WithAbandonment
	}
}

// Establish reports that a stream is established, which ends it for policies with protect. It may be
// called repeatedly and concurrently, after Begin.
func (c *Call) Establish() {
	if c != nil && c.place != nil {
		c.place.Establish()
	}
}

type callKey struct{}

// Excuse says that the limiter itself ends a request, so that the calls around it do not blame their backend. Otherwise one client that is over
// an inner limit could open the breaker for all.
func Excuse(ctx context.Context) {
	for c, _ := ctx.Value(callKey{}).(*Call); c != nil; c = c.outer {
		c.excused.Store(true)
	}
}
