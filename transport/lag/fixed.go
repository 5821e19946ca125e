package lag

import "context"

type fixedKey struct{}

// WithFixedTimeouts returns a context whose checks wait no longer while nodes are busy. It is for callers that
// have a short timeout which they cannot announce: they need the answer of a fallback before they give up.
func WithFixedTimeouts(ctx context.Context) context.Context {
	return context.WithValue(ctx, fixedKey{}, true)
}

// HasFixedTimeouts reports whether ctx descends from a result of WithFixedTimeouts.
func HasFixedTimeouts(ctx context.Context) bool { return ctx.Value(fixedKey{}) != nil }
