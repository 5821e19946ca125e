package access

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"net/netip"
	"strings"
	"testing"
	"time"

	"github.com/drossel-dev/drossel/bucket/policy"
	"github.com/drossel-dev/drossel/transport/door"
)

// call is one of a caller who sends a token.
func call(method, address, token string, more http.Header) *door.Caller {
	h := http.Header{}
	for name, values := range more {
		h[http.CanonicalHeaderKey(name)] = values
	}
	if token != "" {
		h.Set("Authorization", "Bearer "+token)
	}
	return &door.Caller{Method: method, Address: address, Header: h.Values}
}

const (
	away      = "192.0.2.7:1234"
	checkCall = "/drossel.v1.RateLimiter/Check"
	readCall  = "/drossel.v1.LimitsList/ListLimits"
	adminCall = "POST /v1/policies/apply"
)

func TestGuard(t *testing.T) {
	past := time.Now().Add(-time.Hour)
	records := []Record{
		record(t, "drossel_check", Token{Role: Check}), record(t, "drossel_read", Token{Role: Read}), record(t, "drossel_admin", Token{Role: Admin}),
		record(t, "drossel_gone", Token{Role: Admin}), record(t, "drossel_over", Token{Role: Admin, Ends: past}),
		record(t, "drossel_near", Token{Role: Admin, Networks: []netip.Prefix{netip.MustParsePrefix("10.0.0.0/8")}}),
	}
	records[3].Revoked = past
	book := new(Book).With(records)
	routes := Routes{}
	routes.Add("GET", "/v1/limits/", []Role{Read})
	routes.Add("PUT", "/v1/limits/", nil)
	g := New(Config{Now: time.Now, Book: func() *Book { return book }, Own: []Hash{HashOf("text-of-a-file")}, Routes: routes})
	off, loopback := g.Hook(Door{}), g.Hook(Door{Loopback: true})
	forged := http.Header{"X-Forwarded-For": {"10.0.0.1"}, "X-Real-Ip": {"10.0.0.1"}, "Forwarded": {"for=10.0.0.1"}}
	for _, tt := range []struct {
		name string
		door door.Authenticate
		call *door.Caller
		want error
	}{
		{"no token", off, call(checkCall, away, "", nil), door.ErrUnauthenticated},
		{"no token, for health", off, call("GET /livez", away, "", nil), nil},
		{"no token, for health of gRPC", off, call("/grpc.health.v1.Health/Watch", away, "", nil), nil},
		{"no token, on loopback", loopback, call(adminCall, "127.0.0.1:1", "", nil), nil},
		{"no token, from loopback, at a door off it", off, call(adminCall, "127.0.0.1:1", "", nil), door.ErrUnauthenticated},
		{"somebody else's token on loopback", loopback, call(checkCall, "127.0.0.1:1", "eyJhbGciOi", nil), nil},
		{"a wrong token", off, call(checkCall, away, "drossel_wrong", nil), door.ErrUnauthenticated},
		{"a wrong token on loopback", loopback, call(checkCall, "127.0.0.1:1", "drossel_wrong", nil), door.ErrUnauthenticated},
		{"check may check", off, call(checkCall, away, "drossel_check", nil), nil},
		{"check may not read", off, call(readCall, away, "drossel_check", nil), door.ErrForbidden},
		{"check may not change", off, call(adminCall, away, "drossel_check", nil), door.ErrForbidden},
		{"read may read", off, call(readCall, away, "drossel_read", nil), nil},
		{"read may not check", off, call(checkCall, away, "drossel_read", nil), door.ErrForbidden},
		{"read may read limits", off, call("GET /v1/limits/api/ann", away, "drossel_read", nil), nil},
		{"read may not set limits", off, call("PUT /v1/limits/api/ann", away, "drossel_read", nil), door.ErrForbidden},
		{"read may not list tokens", off, call("GET /v1/tokens", away, "drossel_read", nil), door.ErrForbidden},
		{"admin may do all", off, call(adminCall, away, "drossel_admin", nil), nil},
		{"admin may check", off, call(checkCall, away, "drossel_admin", nil), nil},
		{"what nobody knows needs admin", off, call("GET /v1/new", away, "drossel_read", nil), door.ErrForbidden},
		{"revoked", off, call(readCall, away, "drossel_gone", nil), door.ErrUnauthenticated},
		{"its time is over", off, call(readCall, away, "drossel_over", nil), door.ErrUnauthenticated},
		{"from its network", off, call(readCall, "10.1.2.3:9", "drossel_near", nil), nil},
		{"from its network, mapped", off, call(readCall, "[::ffff:10.1.2.3]:9", "drossel_near", nil), nil},
		{"from another address", off, call(readCall, away, "drossel_near", nil), door.ErrForbidden},
		{"from another address, with forged headers", off, call(readCall, away, "drossel_near", forged), door.ErrForbidden},
		{"forged headers make nobody local", off, call(adminCall, away, "", http.Header{"X-Forwarded-For": {"127.0.0.1"}}), door.ErrUnauthenticated},
		{"of a file", off, call(adminCall, away, "", http.Header{"X-Drossel-Token": {"text-of-a-file"}}), nil},
		{"of a file, as others are", off, call(adminCall, away, "text-of-a-file", nil), nil},
		{"somebody else's token", off, call(checkCall, away, "eyJhbGciOi", nil), door.ErrUnauthenticated},
		{"the header of gateways goes first", off, call(checkCall, away, "drossel_wrong", http.Header{"X-Drossel-Token": {"drossel_check"}}), nil},
	} {
		_, err := tt.door(t.Context(), tt.call)
		if !errors.Is(err, tt.want) || tt.want == nil && err != nil {
			t.Errorf("%s: %v, want %v", tt.name, err, tt.want)
		}
		if err != nil && (strings.Contains(err.Error(), "drossel_wrong") || strings.Contains(err.Error(), "drossel_near")) {
			t.Errorf("%s: the token is repeated: %v", tt.name, err)
		}
	}
}

func TestRoutesThatCannotBeToldApart(t *testing.T) {
	routes := Routes{}
	routes.Add("POST", "/v1/customers/{id}/charge", []Role{Customers})
	defer func() {
		if recover() == nil {
			t.Error("the role customers may call a route that does not list it")
		}
	}()
	routes.Add("POST", "/v1/customers/{id}/promote", nil)
}

func TestNoToken(t *testing.T) {
	g := New(Config{Now: time.Now, Book: func() *Book { return nil }, Learned: func() bool { return false }})
	hook := g.Hook(Door{})
	for _, c := range []*door.Caller{
		call(checkCall, away, "drossel_of_before", nil), call("GET /metrics", away, "", nil), call("POST /v1/tokens", "127.0.0.1:1", "", nil),
	} {
		if _, err := hook(t.Context(), c); err != nil {
			t.Errorf("%s from %s: %v", c.Method, c.Address, err)
		}
	}
	for _, method := range []string{adminCall, "POST /v1/tokens", "GET /v1/members"} {
		if _, err := hook(t.Context(), call(method, away, "", nil)); !errors.Is(err, door.ErrForbidden) {
			t.Errorf("%s from another machine: %v", method, err)
		}
	}
	g.SetOwn([]Hash{HashOf("own")})
	if _, err := hook(t.Context(), call(checkCall, away, "drossel_of_the_cluster", nil)); !errors.Is(err, policy.ErrUnavailable) {
		t.Errorf("a token that the node may not have loaded yet: %v", err)
	}
}

func TestFree(t *testing.T) {
	book := new(Book).With([]Record{record(t, "drossel_a", Token{Role: Read})})
	g := New(Config{Now: time.Now, Book: func() *Book { return book }})
	hook := g.Hook(Door{Free: []Role{Check}})
	_, free := hook(t.Context(), call(checkCall, away, "", nil))
	_, held := hook(t.Context(), call(checkCall, away, "drossel_a", nil))
	_, closed := hook(t.Context(), call(readCall, away, "", nil))
	if free != nil || !errors.Is(held, door.ErrForbidden) || !errors.Is(closed, door.ErrUnauthenticated) || g.WithoutToken() != 1 {
		t.Errorf("%v, %v, %v, %d", free, held, closed, g.WithoutToken())
	}
}

// TestLog: however many callers are refused, there is one line a minute.
func TestLog(t *testing.T) {
	var log bytes.Buffer
	book := new(Book).With([]Record{record(t, "drossel_a", Token{Role: Read})})
	g := New(Config{Now: time.Now, Book: func() *Book { return book }, Logger: slog.New(slog.NewTextHandler(&log, nil))})
	hook := g.Hook(Door{})
	for i := range 1000 {
		hook(t.Context(), call(checkCall, away, fmt.Sprint("drossel_", i), nil))
	}
	if n := strings.Count(log.String(), "\n"); n != 1 || g.Refused() != 1000 || strings.Contains(log.String(), "drossel_0") {
		t.Errorf("%d lines for %d callers: %s", n, g.Refused(), log.String())
	}
}

// TestGatewayIsNotItsClient: a gateway without a token is let in and gets no decision, so that its client is not taken for the one who is refused.
func TestGatewayIsNotItsClient(t *testing.T) {
	book := new(Book).With([]Record{record(t, "drossel_a", Token{Role: Read})})
	ctx, err := New(Config{Now: time.Now, Book: func() *Book { return book }}).Hook(Door{})(t.Context(), call("GET /v1/auth/api", away, "", nil))
	if err != nil {
		t.Fatal(err)
	}
	lim := new(counting)
	if err := (enforced{lim}).call(ctx, door.Check, policy.Request{})[0].Err; !errors.Is(err, door.ErrUnauthenticated) || lim.checks != 0 {
		t.Errorf("%v after %d checks", err, lim.checks)
	}
}

// TestForgedTokens: a client of a gateway that passes its headers on can't have the gateway refused, whose requests are let pass then.
func TestForgedTokens(t *testing.T) {
	book := new(Book).With([]Record{record(t, "drossel_a", Token{Role: Check})})
	g := New(Config{Now: time.Now, Book: func() *Book { return book }})
	forged := http.Header{"X-Drossel-Token": {"drossel_wrong"}}
	for name, tt := range map[string]struct {
		door   Door
		header http.Header
	}{
		"loopback":             {Door{Loopback: true}, forged},
		"free":                 {Door{Free: []Role{Check}}, forged},
		"with a token":         {Door{}, http.Header{"X-Drossel-Token": {"drossel_a"}, "Authorization": {"Bearer drossel_wrong"}}},
		"with another header":  {Door{}, http.Header{"X-Drossel-Token": {"drossel_wrong"}, "Authorization": {"Bearer drossel_a"}}},
		"loopback, and bearer": {Door{Loopback: true}, http.Header{"Authorization": {"Bearer drossel_wrong"}}},
	} {
		ctx, err := g.Hook(tt.door)(t.Context(), call("GET /v1/auth/api", away, "", tt.header))
		if err != nil {
			t.Fatal(err)
		}
		lim := new(counting)
		if err := (enforced{lim}).call(ctx, door.Check, policy.Request{Policy: "api"})[0].Err; err != nil || lim.checks != 1 {
			t.Errorf("%s: %v after %d checks", name, err, lim.checks)
		}
	}
}

// An enforced is a limiter behind Enforce.
type enforced struct{ door.Limiter }

func (l enforced) call(ctx context.Context, call door.Call, reqs ...policy.Request) []policy.Result {
	var refusals door.Refusals
	return refusals.Merge(l.CheckBatch(ctx, Enforce(ctx, l.Limiter, call, reqs, &refusals)))
}

// counting allows everything, and as many checks by tokens as left says.
type counting struct{ checks, left int64 }

func (c *counting) Check(_ context.Context, req policy.Request) (policy.Decision, error) {
	if req.Limit != nil {
		c.left -= req.Cost
		return policy.Decision{Allowed: c.left >= 0}, nil
	}
	c.checks++
	return policy.Decision{Allowed: true}, nil
}

func (c *counting) CheckBatch(_ context.Context, reqs []policy.Request) []policy.Result {
	c.checks += int64(len(reqs))
	return make([]policy.Result, len(reqs))
}

func (c *counting) CheckTogether(ctx context.Context, reqs []policy.Request) []policy.Result {
	return c.CheckBatch(ctx, reqs)
}

func TestPoliciesAndRate(t *testing.T) {
	book := new(Book).With([]Record{record(t, "drossel_a", Token{Role: Check, Policies: []string{"shop-*", "api"}, Rate: "10/s"})})
	ctx, err := New(Config{Now: time.Now, Book: func() *Book { return book }}).Hook(Door{})(t.Context(), call(checkCall, away, "drossel_a", nil))
	if err != nil {
		t.Fatal(err)
	}
	inner := &counting{left: 10}
	lim := enforced{inner}
	for name, want := range map[string]error{"api": nil, "shop-eu": nil, "apis": door.ErrForbidden, "": door.ErrForbidden} {
		if err := lim.call(ctx, door.Check, policy.Request{Policy: name})[0].Err; !errors.Is(err, want) || want == nil && err != nil {
			t.Errorf("policy %q: %v, want %v", name, err, want)
		}
	}
	if r := lim.call(ctx, door.Batch, policy.Request{Policy: "api"}, policy.Request{Policy: "other"}); !errors.Is(r[0].Err, door.ErrForbidden) || inner.left != 8 {
		t.Errorf("a batch with a wrong policy: %v, %d left", r, inner.left)
	}
	if r := lim.call(ctx, door.Together, make8("api")...); r[0].Err != nil || inner.left != 0 {
		t.Errorf("a batch: %v, %d left", r, inner.left)
	}
	if r := lim.call(ctx, door.Check, policy.Request{Policy: "api"})[0]; r.Err != nil || r.Decision.LimitName != "token" || inner.checks != 10 {
		t.Errorf("more than its rate: %+v after %d", r, inner.checks)
	}
}

// TestTokenRateCannotBeRefunded: who has a token knows its hash, and must not be able to fill its bucket.
func TestTokenRateCannotBeRefunded(t *testing.T) {
	inner := new(counting)
	lim, req := enforced{inner}, policy.Request{Policy: ratePolicy, Key: HashOf("drossel_a").String(), Refund: true}
	err := lim.call(t.Context(), door.Check, req)[0].Err
	if r := lim.call(t.Context(), door.Batch, policy.Request{Policy: "api"}, req); !errors.Is(err, policy.ErrInvalid) || !errors.Is(r[1].Err, policy.ErrInvalid) || inner.checks > 0 {
		t.Errorf("%v, %v", err, r)
	}
}

func make8(name string) (reqs []policy.Request) {
	for range 8 {
		reqs = append(reqs, policy.Request{Policy: name})
	}
	return reqs
}

// BenchmarkFind measures the look-up of a token among many.
func BenchmarkFind(b *testing.B) {
	var records []Record
	for i := range 1000 {
		records = append(records, record(b, fmt.Sprint("drossel_", i), Token{Role: Check}))
	}
	text := NewText()
	book := new(Book).With(append(records, record(b, text, Token{Role: Check})))
	g := New(Config{Now: time.Now, Book: func() *Book { return book }})
	b.Run("lookup", func(b *testing.B) {
		for b.Loop() {
			if _, err := g.lookup(book, text); err != nil {
				b.Fatal(err)
			}
		}
	})
	b.Run("ratio", func(b *testing.B) { // what a look-up takes of the time of one SHA-256, whatever else the machine does
		var lookups, hashes time.Duration
		for b.Loop() {
			begun := time.Now()
			for range 100 {
				g.lookup(book, text)
			}
			between := time.Now()
			for range 100 {
				HashOf(text)
			}
			lookups, hashes = lookups+between.Sub(begun), hashes+time.Since(between)
		}
		b.ReportMetric(float64(lookups)/float64(hashes), "hashes/lookup")
	})
	b.Run("hook", func(b *testing.B) {
		hook, c := g.Hook(Door{}), call(checkCall, away, text, nil)
		for b.Loop() {
			if _, err := hook(b.Context(), c); err != nil {
				b.Fatal(err)
			}
		}
	})
}

// TestCallerIdentity checks that a caller who may make changes is identified by access token and address, with a
// reason of one plain line.
func TestCallerIdentity(t *testing.T) {
	book := new(Book).With([]Record{record(t, "drossel_admin", Token{Name: "ops", Role: Admin})})
	g := New(Config{Book: func() *Book { return book }})
	for _, tt := range []struct {
		door  Door
		token string
		want  Who
	}{
		{Door{}, "drossel_admin", Who{"ops", away, "ticket  [31m7"}}, {Door{Loopback: true}, "", Who{"", away, "ticket  [31m7"}},
	} {
		ctx, err := g.Hook(tt.door)(t.Context(), call(adminCall, away, tt.token, http.Header{reasonHeader: {"ticket \x1b[31m7"}}))
		if err != nil || WhoOf(ctx) != tt.want {
			t.Errorf("%+v, %v, want %+v", WhoOf(ctx), err, tt.want)
		}
	}
}

// TestSetOwn: the next call goes by another token of the node's own, and not by the one before. The context says which token was shown.
func TestSetOwn(t *testing.T) {
	book := new(Book).With([]Record{record(t, "drossel_check", Token{Role: Check})})
	g := New(Config{Now: time.Now, Book: func() *Book { return book }, Own: []Hash{HashOf("text-of-a-file")}})
	enter := func(token string) (Hash, bool, error) {
		ctx, err := g.Hook(Door{})(t.Context(), call(checkCall, away, token, nil))
		if err != nil {
			return Hash{}, false, err
		}
		h, shown := TokenOf(ctx)
		return h, shown, nil
	}
	g.SetOwn([]Hash{HashOf("text-after-that")})
	if _, _, err := enter("text-of-a-file"); !errors.Is(err, door.ErrUnauthenticated) {
		t.Errorf("the token of before: %v", err)
	}
	if h, shown, err := enter("text-after-that"); h != (Hash{}) || !shown || err != nil {
		t.Errorf("the token of now: %v, %v, %v", h, shown, err)
	}
	if h, shown, err := enter("drossel_check"); h != HashOf("drossel_check") || !shown || err != nil {
		t.Errorf("a token of the cluster: %v, %v, %v", h, shown, err)
	}
	if _, shown := TokenOf(t.Context()); shown {
		t.Error("nobody has shown a token")
	}
}
