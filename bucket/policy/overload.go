package policy

import (
	"context"
	"time"
)

// AnyWait is the Request.MaxWait of a caller that waits for as long as the policies and its context allow. No policy allows more.
const AnyWait = 10 * time.Minute

// Refusal says why a queue, a protected backend or a breaker has denied a request. The numbers are those of the wire.
type Refusal uint8

const (
	NoRefusal     Refusal = iota // it was allowed, or a limit has denied it as any other
	WaitTooLong                  // its turn would not have come in time, or has not
	QueueFull                    // too many wait
	KeptBack                     // what is left is kept for better tiers
	BackendFull                  // a protected backend has as many calls as it takes
	BackendFails                 // nearly all calls of a protected backend fail, so its breaker has opened
	BreakerByHand                // somebody has opened the breaker of the policy
)

var refusals = [...]string{"", "wait_too_long", "queue_full", "kept_back", "backend_full", "backend_fails", "breaker_by_hand"}

// String returns the name used in JSON and in metrics, "" for NoRefusal.
func (r Refusal) String() string {
	if int(r) < len(refusals) {
		return refusals[r]
	}
	return "unknown"
}

type failureKey struct{}

// WithFailure returns a context for Settle which says that the backend has failed: it was not reached, has not answered in time, or has answered
// that it is broken or overloaded. A policy with Protect learns from that. A request that was wrong is no failure.
func WithFailure(ctx context.Context) context.Context {
	return context.WithValue(ctx, failureKey{}, true)
}

// HasFailure says whether a context comes from WithFailure.
func HasFailure(ctx context.Context) bool { return ctx.Value(failureKey{}) != nil }

// WithAbandonment is WithFailure for a call whose caller gave up or timed out before any answer. A
// policy with Protect counts that against the backend only if the caller waited longer than it usually takes.
func WithAbandonment(ctx context.Context) context.Context {
	return context.WithValue(ctx, failureKey{}, abandoned{})
}

type abandoned struct{}

// IsAbandoned reports whether a context comes from WithAbandonment. HasFailure is true then too.
func IsAbandoned(ctx context.Context) bool { return ctx.Value(failureKey{}) == abandoned{} }

type establishedKey struct{}

// AsEstablished returns a context for Begin which reports that a long-lived request, such as a stream
// or a WebSocket, is established. A policy with Protect counts it as a success and frees its slot, so
// that idle streams do not fill the backend. Its slots in concurrency limits (in_flight) stay taken.
// Continue with the ID that Begin returns.
func AsEstablished(ctx context.Context) context.Context {
	return context.WithValue(ctx, establishedKey{}, true)
}

// IsEstablished reports whether a context comes from AsEstablished.
func IsEstablished(ctx context.Context) bool { return ctx.Value(establishedKey{}) != nil }
