package web

import (
	"net/http"
	"strings"
)

// The preferences of RFC 7240 that checks understand. Unlike a field, an older node ignores them.
const (
	// preferIndependent decides each item of a batch like a single check.
	preferIndependent = "independent"
	// preferReservation leaves a middleware's check undecided if it needs a concurrency slot.
	preferReservation = "reservation"
)

// prefers reports whether the Prefer header of r has the named preference.
func prefers(r *http.Request, name string) bool {
	for _, line := range r.Header["Prefer"] {
		for item := range strings.SplitSeq(line, ",") {
			if strings.EqualFold(strings.TrimSpace(item), name) {
				return true
			}
		}
	}
	return false
}
