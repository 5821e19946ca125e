package llm

import (
	"net/http"
	"strings"
)

// maxBuffered is how much of an event is buffered while it might still be usage-only. Normally the
// first few fields settle that.
const maxBuffered = 64 << 10

// A usageFilter removes the usage-only event from a stream, for callers that did not request it.
// Such callers often index the first choice, and would fail on that event. All other bytes pass
// unchanged.
type usageFilter struct {
	buffered   []byte // the start of the current event
	out        []byte
	forwarding bool // the rest of the current event is forwarded
	events     int
	action     action // applied to the last byte
	wasCR      bool
}

// An action is what a usageFilter does with a line.
type action uint8

const (
	actionForward action = iota
	actionBuffer
	actionDrop
)

// feed writes a chunk of a stream to r, and returns the bytes to forward to the caller. The result
// is valid until the next call.
func (f *usageFilter) feed(r *Reader, p []byte) []byte {
	f.out = f.out[:0]
	for len(p) > 0 {
		end := lineEnd(p) + 1
		if end == 0 {
			end = len(p)
		}
		line := p[:end]
		p = p[end:]
		_, _ = r.Write(line) // it never fails
		// The LF of a CR LF gets the same action as its CR.
		if !f.wasCR || line[0] != '\n' {
			f.action = f.decide(r, len(line))
		}
		f.wasCR = line[len(line)-1] == '\r'
		f.apply(line)
	}
	return f.out
}

// decide returns the action for the n bytes of a line, or part of one, that r has just read.
func (f *usageFilter) decide(r *Reader, n int) action {
	resp := &r.state
	_, isStream := r.format.reader.(*sseParser)
	switch {
	case !isStream:
		return actionForward
	case f.events != resp.events: // the line ended an event
		f.events = resp.events
		wasHeld := !f.forwarding
		f.forwarding = false
		if wasHeld && resp.last.isUsageOnly() {
			return actionDrop
		}
		return actionForward
	case f.forwarding:
		return actionForward
	case resp.event.hasChoice, len(f.buffered)+n > maxBuffered:
		f.forwarding = true
		return actionForward
	}
	return actionBuffer
}

func (f *usageFilter) apply(line []byte) {
	switch f.action {
	case actionBuffer:
		f.buffered = append(f.buffered, line...)
		return
	case actionForward:
		f.out = append(append(f.out, f.buffered...), line...)
	}
	f.buffered = f.buffered[:0]
}

// flush returns the bytes that are still buffered at the end of a stream.
func (f *usageFilter) flush(r *Reader) []byte {
	if r.state.event.isUsageOnly() {
		return nil
	}
	return f.buffered
}

// isLimitField reports whether a header field describes a rate limit.
func isLimitField(name string) bool {
	prefixes := [...]string{"X-Ratelimit", "Ratelimit", "Anthropic-Ratelimit-", "Anthropic-Priority-", "Anthropic-Fast-"}
	for _, prefix := range prefixes {
		if len(name) >= len(prefix) && strings.EqualFold(name[:len(prefix)], prefix) {
			return true
		}
	}
	return false
}

// limitFields returns the fields of h that describe rate limits, or nil.
func limitFields(h http.Header) (subset http.Header) {
	for name, values := range h {
		if isLimitField(name) {
			if subset == nil {
				subset = make(http.Header)
			}
			subset[name] = values
		}
	}
	return subset
}

// hideProviderLimits removes the provider's rate limit headers from a response. They describe the
// operator's account, and would mislead customers. It then restores outer, the headers that were
// set before the gateway ran.
func hideProviderLimits(h, outer http.Header) {
	for name := range h {
		if isLimitField(name) {
			delete(h, name)
		}
	}
	for name, values := range outer {
		h[name] = values
	}
}

// An unmeteredWriter hides the provider's rate limits in the response to a request that is not limited.
type unmeteredWriter struct {
	http.ResponseWriter
	outer   http.Header
	started bool
}

func (w *unmeteredWriter) start() {
	if !w.started {
		hideProviderLimits(w.Header(), w.outer)
	}
	w.started = true
}

// WriteHeader implements http.ResponseWriter.
func (w *unmeteredWriter) WriteHeader(status int) {
	w.start()
	w.started = status >= http.StatusOK
	w.ResponseWriter.WriteHeader(status)
}

// Write implements http.ResponseWriter.
func (w *unmeteredWriter) Write(p []byte) (int, error) {
	w.start()
	return w.ResponseWriter.Write(p)
}

// Flush implements http.Flusher.
func (w *unmeteredWriter) Flush() {
	w.start()
	_ = http.NewResponseController(w.ResponseWriter).Flush() // the next Write fails too
}

// Unwrap is for http.ResponseController.
func (w *unmeteredWriter) Unwrap() http.ResponseWriter { return w.ResponseWriter }
