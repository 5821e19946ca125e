package logflood

import (
	"context"
	"log/slog"
)

// Handler is a slog.Handler that suppresses repeated messages. Handlers derived from it share its
// counts. It is safe for concurrent use.
//
// It may write a line up to a minute late, so a value must not be changed after it was logged.
type Handler struct {
	next   slog.Handler
	window *window
}

// New returns a Handler that writes to next, or next itself if that is a Handler already.
func New(next slog.Handler) *Handler {
	if h, ok := next.(*Handler); ok {
		return h
	}
	return &Handler{next, &window{tallies: make(map[message]*tally)}}
}

type alwaysKey struct{}

var always = context.WithValue(context.Background(), alwaysKey{}, true)

// Always returns a context for lines that must never be suppressed, such as audit records.
func Always() context.Context { return always }

// Enabled implements slog.Handler.
func (h *Handler) Enabled(ctx context.Context, level slog.Level) bool {
	return h.next.Enabled(ctx, level)
}

// Handle implements slog.Handler.
func (h *Handler) Handle(ctx context.Context, r slog.Record) error {
	if r.Level < slog.LevelInfo || ctx.Value(alwaysKey{}) != nil || h.window.admit(h.next, &r) {
		return h.next.Handle(ctx, r)
	}
	return nil
}

// WithAttrs implements slog.Handler.
func (h *Handler) WithAttrs(attrs []slog.Attr) slog.Handler {
	return &Handler{h.next.WithAttrs(attrs), h.window}
}

// WithGroup implements slog.Handler.
func (h *Handler) WithGroup(name string) slog.Handler {
	return &Handler{h.next.WithGroup(name), h.window}
}

// Flush ends the current minute early, and writes the lines that were held back. Call it before the
// program exits.
func (h *Handler) Flush() { h.window.flush() }
