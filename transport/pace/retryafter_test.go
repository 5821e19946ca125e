package pace

import (
	"math"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/drossel-dev/drossel/bucket/policy"
	"github.com/drossel-dev/drossel/transport/headers"
)

func header(pairs ...string) http.Header {
	h := make(http.Header)
	for i := 0; i < len(pairs); i += 2 {
		h.Add(pairs[i], pairs[i+1])
	}
	return h
}

func TestRequestedPause(t *testing.T) {
	const forever = time.Duration(math.MaxInt64)
	none := time.Duration(-1)
	tests := []struct {
		id     string
		status int
		h      http.Header
		want   time.Duration
	}{
		{"seconds", 429, header("Retry-After", "120"), 2 * time.Minute},
		{"503", 503, header("Retry-After", " 7 "), 7 * time.Second},
		{"nothing", 429, nil, none},
		{"another status", 200, header("Retry-After", "120", "RateLimit", `"a";r=0;t=9`), none},
		{"moved, later", 301, header("Retry-After", "120"), none},
		{"zero", 429, header("Retry-After", "0"), 0},
		{"negative", 429, header("Retry-After", "-5"), none},
		{"signed", 429, header("Retry-After", "+5"), none},
		{"fraction", 429, header("Retry-After", "1.5"), 1500 * time.Millisecond},
		{"fraction of a nanosecond", 429, header("Retry-After", "1.0000000001"), time.Second + 1},
		{"two points", 429, header("Retry-After", "1.5.2"), none},
		{"a point", 429, header("Retry-After", "."), none},
		{"list", 429, header("Retry-After", "1, 2"), none},
		{"hexadecimal", 429, header("Retry-After", "0x10"), none},
		{"word", 429, header("Retry-After", "soon"), none},
		{"an epoch", 429, header("Retry-After", "1700000060"), 1700000060 * time.Second},
		{"1e18", 429, header("Retry-After", "1000000000000000000"), forever},
		{"more than an integer holds", 429, header("Retry-After", strings.Repeat("9", 400)), forever},
		{"date", 429, header("Retry-After", "Tue, 01 Dec 2026 00:00:42 GMT"), 42 * time.Second},
		{"date by its own clock", 429, header("Retry-After", "Tue, 01 Dec 2026 09:00:42 GMT", "Date", "Tue, 01 Dec 2026 09:00:00 GMT"),
			42 * time.Second},
		{"date that has passed", 429, header("Retry-After", "Mon, 30 Nov 2026 00:00:00 GMT"), 0},
		{"date far away", 429, header("Retry-After", "Fri, 31 Dec 9999 23:59:59 GMT"), forever},
		{"date by a broken clock", 429, header("Retry-After", "Tue, 01 Dec 2026 00:00:42 GMT", "Date", "now"), 42 * time.Second},
		{"milliseconds", 429, header("Retry-After-Ms", "250", "Retry-After", "1"), 250 * time.Millisecond},
		{"broken milliseconds", 429, header("Retry-After-Ms", "1e3", "Retry-After", "1"), time.Second},
		{"RateLimit", 429, header("RateLimit", `"burst";r=0;t=30`), 30 * time.Second},
		{"RateLimit after Retry-After", 429, header("Retry-After", "5", "RateLimit", `"burst";r=0;t=30`), 5 * time.Second},
		{"two limits, one with something left", 429, header("RateLimit", `"burst";r=50;t=30, "daily";r=0;t=200`), 200 * time.Second},
		{"the longer of two fields", 429, header("RateLimit", `"a";r=0;t=30`, "RateLimit", `"b";t=60;r=0;pk=:Cg==:`), time.Minute},
		{"a name with separators", 429, header("RateLimit", `"a\";r=0;t=9,\\";r=1;t=3`), none},
		{"something left", 429, header("RateLimit", `"burst";r=1;t=30`), none},
		{"no t", 429, header("RateLimit", `"burst";r=0`), none},
		{"the form of draft 07", 429, header("RateLimit", `limit=100, remaining=0, reset=30`), 30 * time.Second},
		{"the form of draft 07, something left", 429, header("RateLimit", `limit=100, remaining=1, reset=30`), none},
		{"draft 12", 429, header("RateLimit", `"burst";a=0;w=30`), 30 * time.Second},
		{"draft 12, two limits", 429, header("RateLimit", `"burst";a=1;w=90,"daily";w=40;a=0`), 40 * time.Second},
		{"a fraction where none may be", 429, header("RateLimit", `"burst";r=0.5;t=30`), none},
		{"GitHub, secondary limit", 403, header("Retry-After", "60", "X-RateLimit-Remaining", "4000", "X-RateLimit-Reset", "1796083300"), time.Minute},
		{"GitHub, primary limit", 403, header("X-RateLimit-Remaining", "0", "X-RateLimit-Reset", "1796083260"), time.Minute},
		{"GitHub, primary limit, 429", 429, header("X-RateLimit-Remaining", "0", "X-RateLimit-Reset", "1796083260"), time.Minute},
		{"GitHub, by its own clock", 429, header("X-RateLimit-Remaining", "0", "X-RateLimit-Reset", "1796083260", "Date", "Tue, 01 Dec 2026 00:00:50 GMT"), 10 * time.Second},
		{"GitHub, a right that is missing", 403, header("X-RateLimit-Remaining", "4999", "X-RateLimit-Reset", "1796083260"), none},
		{"forbidden", 403, nil, none},
		{"forbidden, and when there is more of something", 403, header("X-RateLimit-Reset", "30"), none},
		{"a span", 429, header("X-RateLimit-Remaining", "0", "X-RateLimit-Reset", "30"), 30 * time.Second},
		{"only when there is more", 429, header("X-RateLimit-Reset", "30"), 30 * time.Second},
		{"GitLab", 429, header("RateLimit-Remaining", "0", "RateLimit-Reset", "1796083260", "RateLimit-ResetTime", "Tue, 01 Dec 2026 00:01:00 GMT"), time.Minute},
		{"draft 06", 429, header("RateLimit-Remaining", "0", "RateLimit-Reset", "7"), 7 * time.Second},
		{"X", 429, header("X-Rate-Limit-Remaining", "0", "X-Rate-Limit-Reset", "1796083260"), time.Minute},
		{"OpenAI", 429, header("X-RateLimit-Remaining-Requests", "0", "X-RateLimit-Reset-Requests", "6m0s",
			"X-RateLimit-Remaining-Tokens", "0", "X-RateLimit-Reset-Tokens", "120ms"), 6 * time.Minute},
		{"OpenAI, tokens", 429, header("X-RateLimit-Remaining-Requests", "59", "X-RateLimit-Reset-Requests", "6m0s",
			"X-RateLimit-Remaining-Tokens", "0", "X-RateLimit-Reset-Tokens", "1.25s"), 1250 * time.Millisecond},
		{"Anthropic", 429, header("Anthropic-RateLimit-Requests-Remaining", "0", "Anthropic-RateLimit-Requests-Reset", "2026-12-01T00:00:12Z",
			"Anthropic-RateLimit-Tokens-Remaining", "1000", "Anthropic-RateLimit-Tokens-Reset", "2026-12-01T00:00:59Z"), 12 * time.Second},
		{"Linear", 429, header("X-RateLimit-Requests-Remaining", "0", "X-RateLimit-Requests-Reset", "1796083260500"), 60500 * time.Millisecond},
		{"Discord", 429, header("X-RateLimit-Remaining", "0", "X-RateLimit-Reset", "1796083299.5", "X-RateLimit-Reset-After", "0.65"), 650 * time.Millisecond},
		{"Azure", 429, header("X-Ms-Retry-After-Ms", "30"), 30 * time.Millisecond},
		{"Jira", 429, header("X-RateLimit-Remaining", "0", "X-RateLimit-Reset", "2026-12-01T00:02Z"), 2 * time.Minute},
		{"more has come already", 429, header("X-RateLimit-Remaining", "0", "X-RateLimit-Reset", "1796083000"), 0},
		{"a reset that is none", 429, header("X-RateLimit-Remaining", "0", "X-RateLimit-Reset", "soon"), none},
		{"a reset before all others", 429, header("X-RateLimit-Remaining", "0", "X-RateLimit-Reset", "-5"), none},
		{"a reset for ever", 429, header("X-RateLimit-Remaining", "0", "X-RateLimit-Reset", strings.Repeat("9", 400)), forever},
	}
	for _, tt := range tests {
		got, ok := requestedPause(&http.Response{StatusCode: tt.status, Header: tt.h}, start)
		if !ok {
			got = none
		}
		if got != tt.want {
			t.Errorf("%s: %d %v says %v, want %v", tt.id, tt.status, tt.h, got, tt.want)
		}
	}
}

// TestOwnFields: what this limiter's own servers say is understood, in all fields alike.
func TestOwnFields(t *testing.T) {
	d := policy.Decision{LimitName: "burst", Limit: 3, RetryAfter: 19100 * time.Millisecond, ResetAfter: time.Minute, Window: time.Minute}
	for style, want := range map[headers.Style]time.Duration{
		headers.Draft11: 20 * time.Second, headers.Draft12: 20 * time.Second, headers.Draft07: 20 * time.Second, headers.Draft06: 20 * time.Second,
		headers.GitHub: 20 * time.Second, headers.EnvoyDraft03: 20 * time.Second, headers.OpenAI: 19100 * time.Millisecond,
	} {
		h := make(http.Header)
		for _, f := range headers.Fields([]headers.Style{style}, start, d) {
			h.Set(f.Name, f.Value)
		}
		if got, ok := requestedPause(&http.Response{StatusCode: 429, Header: h}, start); !ok || got != want {
			t.Errorf("%v: %v says %v, %t, want %v", style, h, got, ok, want)
		}
	}
}

func FuzzRetryAfter(f *testing.F) {
	for _, seed := range []string{"120", "-1", "1e18", "Tue, 01 Dec 2026 00:00:42 GMT", "99999999999999999999", "", "0x1", " 5", "٣"} {
		f.Add(seed, "Tue, 01 Dec 2026 00:00:00 GMT")
	}
	f.Fuzz(func(t *testing.T, field, date string) {
		h := header("Retry-After", field, "Date", date)
		wait, ok := requestedPause(&http.Response{StatusCode: 429, Header: h}, start)
		if wait < 0 || !ok && wait != 0 {
			t.Errorf("%q with date %q: %v, %t", field, date, wait, ok)
		}
		if again, ok := requestedPause(&http.Response{StatusCode: 403, Header: header("X-RateLimit-Remaining", "0", "X-RateLimit-Reset", field)}, start); again < 0 || !ok && again != 0 {
			t.Errorf("a reset of %q: %v, %t", field, again, ok)
		}
		if closed := new(Options).clampPause(wait); closed < minWait || closed > defaultMaxClosed {
			t.Errorf("%q closes a place for %v", field, closed)
		}
	})
}

func FuzzRateLimit(f *testing.F) {
	for _, seed := range []string{`"a";r=0;t=30`, `"a\"b";r=0;t=1, "c";r=5`, `"`, `"\`, `;;,,==`, `r=0;t=99999999999999999999`} {
		f.Add(seed)
	}
	f.Fuzz(func(t *testing.T, field string) {
		wait, ok := waitFromRateLimit([]string{field})
		if wait < 0 || !ok && wait != 0 {
			t.Errorf("%q: %v, %t", field, wait, ok)
		}
		// One more field that says nothing changes nothing, even if this one leaves a quote open.
		if more, _ := waitFromRateLimit([]string{field, `"other";r=1;t=999999`}); more != wait {
			t.Errorf("%q: %v, with another field %v", field, wait, more)
		}
	})
}
