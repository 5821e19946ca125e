package triage

import (
	"net/http"
	"strconv"
	"time"
)

// KindOf classifies an HTTP status that is not a success.
func KindOf(status int) Kind {
	switch status {
	case http.StatusBadRequest, http.StatusRequestEntityTooLarge, http.StatusUnprocessableEntity:
		return Invalid
	case http.StatusInternalServerError, http.StatusConflict, http.StatusForbidden:
		// a firewall may block some content
		return Failed
	case http.StatusPaymentRequired, http.StatusNotFound, http.StatusRequestTimeout, http.StatusBadGateway,
		http.StatusGatewayTimeout:
		return Postponed
	}
	return Unavailable
}

// RetryAfter parses Retry-After (RFC 9110, section 10.2.3). It returns 0 if the header is missing
// or invalid.
func RetryAfter(h http.Header) time.Duration {
	field := h.Get("Retry-After")
	if seconds, err := strconv.ParseFloat(field, 64); err == nil && seconds > 0 {
		return time.Duration(min(seconds, 1e9) * float64(time.Second))
	}
	until, err := http.ParseTime(field)
	if err != nil {
		return 0
	}
	if now, err := http.ParseTime(h.Get("Date")); err == nil { // the receiver's clock may differ
		return max(until.Sub(now), 0)
	}
	return max(time.Until(until), 0)
}
