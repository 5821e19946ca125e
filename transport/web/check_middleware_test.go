package web

import (
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"net/http"
	"net/http/httptest"
	"slices"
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

// TestNestedHTTPResponses compares three nested Go middlewares with three checks that pass on their admission.
func TestNestedHTTPResponses(t *testing.T) {
	type layer struct {
		styles   []string
		decision policy.Decision
	}
	var layers []layer
	for _, styles := range [][]string{{"draft-11", "x-ratelimit"}, {"draft-06", "openai"}, {"none"}} {
		for _, d := range []policy.Decision{
			{Allowed: true, Policy: "a", Limit: 10, Remaining: 4, Window: time.Hour, ResetAfter: 36 * time.Minute, Refills: true},
			{Allowed: true, LimitName: "b", Unit: "tokens", Limit: 9, Remaining: 1, DecidedBy: policy.Owner},
			{Allowed: true, Limit: 1, ShadowDenied: true, DecidedBy: policy.Shadow},
			{LimitName: "c", Limit: 5, RetryAfter: time.Minute},
		} {
			layers = append(layers, layer{styles, d})
		}
	}
	for i, n := 0, len(layers); i < n*n*n; i++ {
		nest := []layer{layers[i%n], layers[i/n%n], layers[i/n/n]}
		var app http.Handler = http.HandlerFunc(func(http.ResponseWriter, *http.Request) {})
		for _, l := range slices.Backward(nest) {
			styles, _ := headers.ParseStyles(l.styles)
			app = middleware.New(deciding(l.decision, nil), middleware.Options{Headers: styles})(app)
		}
		want := httptest.NewRecorder()
		app.ServeHTTP(want, httptest.NewRequest("GET", "/", nil))

		out := new(httpJSON)
		for j := 0; j < len(nest) && out.Status == 0; j++ {
			in := map[string]any{"styles": nest[j].styles}
			if out.Admission != "" {
				in["outer"] = out.Admission
			}
			body, _ := json.Marshal(in)
			h, err := Decode[httpBody](body)
			if err != nil {
				t.Fatal(err)
			}
			out = h.response(nest[j].decision, "")
		}
		got := http.Header{}
		for name, value := range out.Headers {
			got.Add(name, value)
		}
		if !maps.EqualFunc(got, want.Header(), slices.Equal) {
			t.Fatalf("%+v\n got %v\nwant %v", nest, got, want.Header())
		}
	}
}

func TestHTTPRequestIsNormalized(t *testing.T) {
	type attributes = map[string]string
	for body, want := range map[string]policy.Request{
		`{"http": {"method": "GET", "host": "A.example:80", "path": "/x/../%70ages?q", "ip": "::ffff:1.2.3.4"}}`: {
			Attributes: attributes{
				"method": "GET", "host": "a.example", "route": "/pages", "route_path": "/x/../%70ages", "ip": "1.2.3.4",
			},
		},
		`{"attributes": {"route": "/a/:id", "ip": "x"}, "http": {"path": "/a/1", "ip": "1.2.3.4"}}`: {
			Attributes: attributes{"route": "/a/:id", "ip": "x"},
		},
		`{"policy": "p", "http": {"ip": "2001:db8::1"}}`:           {Policy: "p", Key: "2001:db8::/64", Attributes: attributes{"ip": "2001:db8::1"}},
		`{"policy": "p", "key": "ann", "http": {"ip": "1.2.3.4"}}`: {Policy: "p", Parts: []string{"ann"}, Attributes: attributes{"ip": "1.2.3.4"}},
		`{"policy": "p", "http": {}}`:                              {Policy: "p"},
		`{"policy": "p", "attributes": {"user": "ann"}, "http": {"ip": "1.2.3.4"}}`: {
			Policy: "p", Attributes: attributes{"user": "ann", "ip": "1.2.3.4"},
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

// withPolicies is a limiter that exposes its policies, and is safe for concurrent use.
type withPolicies struct {
	Limiter
	set *policy.Set
}

func (l withPolicies) Policies() *policy.Set { return l.set }

func (withPolicies) Check(_ context.Context, req policy.Request) (policy.Decision, error) {
	if req.Policy == "apj" {
		return policy.Decision{}, policy.ErrUnknownPolicy
	}
	return policy.Decision{Allowed: true, Policy: req.Policy, Limit: 3}, nil
}

func TestHTTPInBatch(t *testing.T) {
	set, err := policy.Parse("limits.yaml", []byte(`{version: 1, policies: {
		api: {key: [], when: {route: /api}, limits: [{rate: 3/h}]},
		slow: {key: [], when: {route: /slow}, max_wait: 1s, limits: [{rate: 3/h}]}}}`))
	if err != nil {
		t.Fatal(err)
	}
	h := Handler(withPolicies{deciding(policy.Decision{}, nil), set}, Config{})
	w := ask(h, "POST", "/v1/check_batch", `{"checks": [
		{"policy": "api", "max_wait": "1m", "http": {}}, {"policy": "apj", "http": {}}, {"policy": "api"},
		{"policy": "slow", "max_wait": "1m", "http": {}}, {"max_wait": "1m", "http": {"path": "/slow"}},
		{"policy": "slow", "http": {}}]}`)
	var out struct {
		Results []struct {
			Decision struct{ HTTP httpJSON }
			Error    Error
		}
	}
	if err := json.Unmarshal(w.Body.Bytes(), &out); err != nil {
		t.Fatal(err)
	}
	var got []string
	for _, r := range out.Results {
		got = append(got, r.Error.Code+r.Decision.HTTP.Headers["RateLimit-Policy"])
	}
	if want := []string{`"api";q=3`, "not_found", "", "unavailable", "unavailable", `"slow";q=3`}; !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestErrorReasons(t *testing.T) {
	for _, tt := range []struct {
		body   string
		err    error
		reason string
	}{
		{`{}`, policy.ErrInvalid, ""},
		{`{}`, policy.ErrUnknownPolicy, "unknown_policy"},
		{`{}`, fmt.Errorf("%w: %w", policy.ErrUnknownPolicy, policy.ErrNoPolicies), "no_policies"},
		{`{}`, fmt.Errorf("%w: %w", policy.ErrInvalid, policy.ErrMismatch), "mismatch"},
		{`{"http": {"styles": ["draft-1"]}}`, nil, "mismatch"},
		{`{"policy": "p", "http": {"ip": ""}}`, nil, "mismatch"},
		{`{"http": {"ip": ""}}`, fmt.Errorf("%w: %w", policy.ErrInvalid, &policy.MissingKeyError{Attributes: []string{"ip"}}), "mismatch"},
		{`{"http": {"ip": ""}}`, fmt.Errorf("%w: %w", policy.ErrInvalid, &policy.MissingKeyError{Attributes: []string{"user"}}), "missing_key"},
		{`{"http": {"outer": "!"}}`, nil, "mismatch"},
	} {
		w := ask(Handler(deciding(policy.Decision{}, tt.err), Config{}), "POST", "/v1/check", tt.body)
		var out struct{ Error Error }
		if err := json.Unmarshal(w.Body.Bytes(), &out); err != nil || w.Code == 200 || out.Error.Reason != tt.reason {
			t.Errorf("%s, %v: %d %s, want the reason %q", tt.body, tt.err, w.Code, w.Body, tt.reason)
		}
	}
}
