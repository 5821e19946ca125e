package llm

import (
	"net/http"
	"strings"
)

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
