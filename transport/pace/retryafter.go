package pace

import (
	"net/http"
	"time"
)

// requestedPause returns how long resp asks the client to pause, or false if it does not. Only 429,
// 503 and 403, which GitHub uses for denials, can ask for a pause. The first valid source wins: a
// header in milliseconds, Retry-After, an exhausted limit in RateLimit, and then the resetHeaders.
func requestedPause(resp *http.Response, now time.Time) (time.Duration, bool) {
	switch resp.StatusCode {
	case http.StatusTooManyRequests, http.StatusServiceUnavailable, http.StatusForbidden:
	default:
		return 0, false
	}
	h := resp.Header
	if serverTime, err := http.ParseTime(h.Get("Date")); err == nil { // use the server's clock for its dates
		now = serverTime
	}
	for _, name := range []string{"Retry-After-Ms", "X-Ms-Retry-After-Ms"} { // OpenAI and Azure
		if wait, ok := parseNumber(h.Get(name), time.Millisecond); ok {
			return wait, true
		}
	}
	// The last two are sent by Discord and MailerLite.
	for _, name := range []string{"Retry-After", "X-RateLimit-Reset-After", "X-RateLimit-Retry-After"} {
		if wait, ok := retryAfter(h.Get(name), now); ok {
			return wait, true
		}
	}
	if wait, ok := waitFromRateLimit(h.Values("RateLimit")); ok {
		return wait, true
	}
	return waitFromResetHeaders(h, resp.StatusCode == http.StatusTooManyRequests, now)
}

// retryAfter parses Retry-After (RFC 9110, section 10.2.3), as seconds or a date. It also accepts
// the fractions and other date formats that some servers send. A past date yields 0, and an
// overflow the longest Duration. It returns false for anything else, including negative numbers.
func retryAfter(field string, now time.Time) (time.Duration, bool) {
	if wait, ok := parseNumber(field, time.Second); ok {
		return wait, true
	}
	return parseDurationOrDate(field, now)
}

// resetHeaders are the pairs of headers in which servers report what remains of a limit, and when
// it resets.
var resetHeaders = [][2]string{
	// GitHub (Unix seconds) and many others (a duration or a timestamp)
	{"X-RateLimit-Remaining", "X-RateLimit-Reset"},
	// Drafts 00 to 06 (a duration) and GitLab (a timestamp)
	{"RateLimit-Remaining", "RateLimit-Reset"},
	// X and Okta
	{"X-Rate-Limit-Remaining", "X-Rate-Limit-Reset"},
	// OpenAI and Groq (a duration such as 6m0s)
	{"X-RateLimit-Remaining-Requests", "X-RateLimit-Reset-Requests"},
	{"X-RateLimit-Remaining-Tokens", "X-RateLimit-Reset-Tokens"},
	// Linear (Unix milliseconds)
	{"X-RateLimit-Requests-Remaining", "X-RateLimit-Requests-Reset"},
	{"X-RateLimit-Complexity-Remaining", "X-RateLimit-Complexity-Reset"},
	// Anthropic (RFC 3339)
	{"Anthropic-RateLimit-Requests-Remaining", "Anthropic-RateLimit-Requests-Reset"},
	{"Anthropic-RateLimit-Tokens-Remaining", "Anthropic-RateLimit-Tokens-Reset"},
	{"Anthropic-RateLimit-Input-Tokens-Remaining", "Anthropic-RateLimit-Input-Tokens-Reset"},
	{"Anthropic-RateLimit-Output-Tokens-Remaining", "Anthropic-RateLimit-Output-Tokens-Reset"},
}

// waitFromResetHeaders returns the longest time until an exhausted limit resets. If the status was
// 429 (tooMany), a reset header also counts without its remaining header.
func waitFromResetHeaders(h http.Header, tooMany bool, now time.Time) (longest time.Duration, found bool) {
	for _, p := range resetHeaders {
		remaining, ok := parseNumber(h.Get(p[0]), 1)
		if ok && remaining > 0 || !ok && !(tooMany && h.Get(p[0]) == "") {
			continue
		}
		if wait, ok := parseReset(h.Get(p[1]), now); ok {
			longest, found = max(longest, wait), true
		}
	}
	return longest, found
}
