package web

import (
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"

	"github.com/drossel-dev/drossel/bucket/policy"
	"github.com/drossel-dev/drossel/transport/headers"
	"github.com/drossel-dev/drossel/transport/middleware"
)

func TestHTTPResponseIsThatOfTheMiddleware(t *testing.T) {
	over := policy.Decision{Policy: "api", LimitName: "burst", Unit: policy.Requests, DecidedBy: policy.Owner}
	over.Limit, over.Window, over.RetryAfter, over.ResetAfter = 10, time.Minute, 1500*time.Millisecond, time.Minute
	allowed, full := over, over
	allowed.Allowed, allowed.Remaining, allowed.RetryAfter = true, 4, 0
	full.Refusal = policy.BackendFull
	for _, d := range []policy.Decision{allowed, over, full, {DecidedBy: policy.InvalidAPIKey}} {
		for field, styles := range map[string][]headers.Style{
			`null`: nil, `[]`: {}, `["draft-06", "openai"]`: {headers.Draft06, headers.OpenAI},
		} {
			want := httptest.NewRecorder()
			middleware.New(deciding(d, nil), middleware.Options{Headers: styles})(
				http.HandlerFunc(func(http.ResponseWriter, *http.Request) {}),
			).ServeHTTP(want, httptest.NewRequest("GET", "/", nil))

			h := Handler(deciding(d, nil), Config{Reservations: &desk{made: policy.Reservation{Decision: d}}})
			for _, path := range []string{"/v1/check", "/v1/wait", "/v1/reserve"} {
				var out struct{ HTTP httpJSON }
				w := ask(h, "POST", path, `{"http": {"styles": `+field+`}}`)
				if err := json.Unmarshal(w.Body.Bytes(), &out); err != nil || w.Code != 200 {
					t.Fatalf("%s: %d %s", path, w.Code, w.Body)
				}
				got := http.Header{}
				for name, value := range out.HTTP.Headers {
					got.Add(name, value)
				}
				if diff := cmp.Diff(want.Header(), got); diff != "" || out.HTTP.Body != want.Body.String() ||
					max(out.HTTP.Status, 200) != want.Code {
					t.Errorf("%s, styles %s: got %s, want %d %s\n%s", path, field, w.Body, want.Code, want.Body, diff)
				}
			}
		}
	}
}

func TestHTTPRequestIsNormalized(t *testing.T) {
	type attributes = map[string]string
	for body, want := range map[string]policy.Request{
		`{"http": {"method": "GET", "host": "A.example:80", "path": "/x/../%70ages?q", "ip": "::ffff:1.2.3.4"}}`: {
			Attributes: attributes{"method": "GET", "host": "a.example", "route": "/pages", "ip": "1.2.3.4"},
		},
		`{"attributes": {"route": "/a/:id", "ip": "x"}, "http": {"path": "/a/1", "ip": "1.2.3.4"}}`: {
			Attributes: attributes{"route": "/a/:id", "ip": "x"},
		},
		`{"policy": "p", "http": {"ip": "2001:db8::1"}}`:           {Policy: "p", Key: "2001:db8::/64"},
		`{"policy": "p", "key": "ann", "http": {"ip": "1.2.3.4"}}`: {Policy: "p", Parts: []string{"ann"}},
		`{"policy": "p", "http": {}}`:                              {Policy: "p"},
		`{"policy": "p", "attributes": {"user": "ann"}, "http": {"ip": "1.2.3.4"}}`: {
			Policy: "p", Attributes: attributes{"user": "ann"},
		},
	} {
		lim := deciding(policy.Decision{}, nil)
		w := ask(Handler(lim, Config{}), "POST", "/v1/check", body)
		if diff := cmp.Diff([]policy.Request{want}, lim.asked, cmpopts.EquateEmpty()); diff != "" {
			t.Errorf("%s (-want +got):\n%s", body, diff)
		}
		if want.Key != "" && !strings.Contains(w.Body.String(), `"key":"`+want.Key+`"`) {
			t.Errorf("%s: the response has no key: %s", body, w.Body)
		}
	}
}

func TestErrorReasons(t *testing.T) {
	for _, tt := range []struct {
		body   string
		err    error
		reason string
	}{
		{`{}`, policy.ErrInvalid, ""},
		{`{}`, policy.ErrUnknownPolicy, ""},
		{`{}`, fmt.Errorf("%w: %w", policy.ErrUnknownPolicy, policy.ErrNoPolicies), "no_policies"},
		{`{}`, fmt.Errorf("%w: %w", policy.ErrInvalid, policy.ErrMismatch), "mismatch"},
		{`{"http": {"styles": ["draft-1"]}}`, nil, "mismatch"},
		{`{"policy": "p", "http": {"ip": ""}}`, nil, "mismatch"},
	} {
		w := ask(Handler(deciding(policy.Decision{}, tt.err), Config{}), "POST", "/v1/check", tt.body)
		var out struct{ Error errorJSON }
		if err := json.Unmarshal(w.Body.Bytes(), &out); err != nil || w.Code == 200 || out.Error.Reason != tt.reason {
			t.Errorf("%s, %v: %d %s, want the reason %q", tt.body, tt.err, w.Code, w.Body, tt.reason)
		}
	}
}
