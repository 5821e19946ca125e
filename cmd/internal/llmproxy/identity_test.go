package llmproxy

import (
	"context"
	"fmt"
	"maps"
	"net/http/httptest"
	"net/netip"
	"slices"
	"strings"
	"testing"

	"github.com/tidwall/gjson"

	"github.com/drossel-dev/drossel/bucket/policy"
)

// TestKeyInEveryPlace sends the key as each SDK does. The credential takes its place.
func TestKeyInEveryPlace(t *testing.T) {
	r := newRig(t, tenantLimits)
	for _, tt := range []struct{ query, header, want string }{
		{"", asAnn, "Authorization: Bearer " + providerKey},
		{"", "authorization: bearer   " + annKey, "Authorization: Bearer " + providerKey},
		{"", "x-api-key: " + annKey, "Authorization: Bearer " + providerKey},
		{"", "x-goog-api-key: " + annKey, "Authorization: Bearer " + providerKey},
		{"", "api-key: " + annKey, "Api-Key: " + providerKey},
		{"", "x-api-key: " + annKey + "\r\nAuthorization: Bearer another-secret", "Authorization: Bearer " + providerKey},
		{"?key=" + annKey, "Accept: */*", "Authorization: Bearer " + providerKey},
		{"?%6bey=" + annKey, "Accept: */*", "Authorization: Bearer " + providerKey},
		{"?api-key=" + annKey, "Accept: */*", "Api-Key: " + providerKey},
		{"?access_token=" + annKey, "Accept: */*", "Authorization: Bearer " + providerKey},
		{"?key=another-secret&token=" + annKey, asAnn + "\r\nUser-Agent: " + annKey, "Authorization: Bearer " + providerKey},
	} {
		res := r.expect(200, "POST "+chatPath+tt.query, tt.header)
		if !strings.Contains(res.dump, "\n"+tt.want+"\r") || strings.Count(res.dump, providerKey) != 1 ||
			strings.Contains(res.dump, "another-secret") || res.forwarded.URL.RawQuery != "" {
			t.Errorf("%s%s: the provider got\n%s\nwant only %s", tt.query, tt.header, res.dump, tt.want)
		}
		want := map[string]string{
			"api_key": annKey, "user": "ann", "tenant": "acme", "tier": "paid", "ip": "127.0.0.1",
			"method": "POST", "host": "127.0.0.1", "upstream": "ai", "route": "/v1/chat/completions", "model": "m",
			"route_path": "/ai/v1/chat/completions",
		}
		if !maps.Equal(res.attributes, want) {
			t.Errorf("attributes are %v, want %v", res.attributes, want)
		}
	}
}

// TestNeverFailsOpen tries each kind of bad key on each kind of route, under policies that would let
// such a request pass a check.
func TestNeverFailsOpen(t *testing.T) {
	for name, policies := range map[string]string{
		"no policies":   "",
		"no api_keys":   tenantLimits,
		"not required":  "api_keys: {required: false}\n" + tenantLimits,
		"shadow":        "api_keys: {shadow: true}\n" + tenantLimits,
		"exempt":        "api_keys: {required: true}\nexempt: [{route: ['/*']}]\n" + tenantLimits,
		"fail open":     "api_keys: {}\npolicies: {chat: {key: [ip], on_unreachable: allow, limits: [{rate: 100/s}]}}",
		"own attribute": "api_keys: {attribute: secret, required: true}\n" + tenantLimits,
	} {
		t.Run(name, func(t *testing.T) {
			r := newRig(t, policies)
			r.must(Allow(r.cfg.Upstreams, "/ai/v1/files"))
			r.setKey("revoked-key", policy.APIKey{User: "eve"})
			r.setKey("revoked-key", policy.APIKey{})
			r.setKey("office-key", policy.APIKey{User: "bob", Addresses: []netip.Prefix{netip.MustParsePrefix("192.0.2.0/24")}})
			for _, line := range []string{
				"POST " + chatPath, "GET /ai/v1/models", "POST /ai/v1/messages/count_tokens", "POST /ai/v1/files",
				"POST /ai/v1/batches", "GET /ai/unknown", "GET /other/v1/models", "GET /", "GET /metrics", "OPTIONS *",
			} {
				for _, header := range []string{
					"Accept: */*", "Authorization: Bearer", "Authorization: Bearer unknown-key", "X-Api-Key: revoked-key",
					"X-Api-Key: " + policy.HashKey(annKey).String(), "X-Tenant: acme",
					"X-Api-Key: office-key\r\nX-Forwarded-For: 192.0.2.1",
				} {
					if res := r.expect(401, line, header); res.Header.Get("WWW-Authenticate") == "" || res.attributes != nil {
						t.Errorf("%s: %v, and the limiter saw %v", line, res.Header, res.attributes)
					}
				}
				r.unreachable.Store(true)
				if res := r.expect(503, line, asAnn); res.Header.Get("Retry-After") == "" {
					t.Errorf("%s: 503 without Retry-After", line)
				}
				r.unreachable.Store(false)
			}
			r.expect(200, "POST "+chatPath, asAnn)
		})
	}
}

func TestKeyInPolicyFile(t *testing.T) {
	r := newRig(t, fmt.Sprintf("api_keys: {keys: [{hash: %s, tenant: listed}]}\n%s", policy.HashKey("listed-key"), tenantLimits))
	if res := r.expect(200, "POST "+chatPath, "X-Api-Key: listed-key"); res.attributes["tenant"] != "listed" {
		t.Errorf("attributes are %v", res.attributes)
	}
	r.node.Close()
	r.expect(503, "GET /ai/v1/models", asAnn)
}

func TestErrorsInTheFormatOfEachAPI(t *testing.T) {
	r := newRig(t, tenantLimits)
	for path, want := range map[string][2]string{
		chatPath:                              {"error.code", "invalid_api_key"},
		"/ai/v1/messages":                     {"error.type", "authentication_error"},
		"/ai/v1beta/models/m:generateContent": {"error.status", "UNAUTHENTICATED"},
	} {
		if body := r.expect(401, "POST "+path).body; gjson.Get(body, want[0]).Str != want[1] {
			t.Errorf("%s: %s, want %s to be %s", path, body, want[0], want[1])
		}
	}
}

func TestClientCertificateRequired(t *testing.T) {
	r := newRig(t, tenantLimits, func(c *Config) { c.ClientCertificates = true })
	r.expect(401, "POST "+chatPath, asAnn)
}

func trusting(network string) func(*Config) {
	return func(c *Config) {
		c.TrustedNetworks = []netip.Prefix{netip.MustParsePrefix(network)}
		c.IdentityHeaders = IdentityHeaders{Tenant: "X-Tenant", Tier: "X-Tier"}
	}
}

func TestTrustedProxy(t *testing.T) {
	const oneCall = "policies: {chat: {key: [tenant], limits: [{rate: 1/h}]}}"
	for _, section := range []string{"", "api_keys: {}\n", "api_keys: {required: true}\n"} {
		r := newRig(t, section+oneCall, trusting("127.0.0.1/32"))
		res := r.expect(200, "POST "+chatPath, "X-Tenant: initech", "X-Tier: pro", "X-Forwarded-For: 10.0.0.1, 192.0.2.7",
			"Authorization: Bearer session-of-the-user")
		if a := res.attributes; a["tenant"] != "initech" || a["tier"] != "pro" || a["ip"] != "192.0.2.7" || a["api_key"] != "" {
			t.Errorf("attributes are %v", a)
		}
		for _, private := range []string{"initech", "192.0.2.7", "session-of-the-user"} {
			if strings.Contains(res.dump, private) {
				t.Errorf("the provider got %s:\n%s", private, res.dump)
			}
		}
		r.expect(429, "POST "+chatPath, "X-Tenant: initech")
		r.expect(200, "POST "+chatPath, "X-Tenant: globex")
		r.expect(401, "POST "+chatPath, "X-Tenant: mine", "X-Tenant: initech")
		r.expect(401, "POST "+chatPath, "X-Tenant: "+strings.Repeat("x", 201))
		r.expect(401, "POST "+chatPath, "X-Tier: pro")
		if res := r.expect(200, "POST "+chatPath, asAnn, "X-Tier: pro"); res.attributes["tier"] != "paid" {
			t.Errorf("a key's tier was replaced: %v", res.attributes)
		}
		r.setKey("office-key", policy.APIKey{Tenant: "b", Addresses: []netip.Prefix{netip.MustParsePrefix("192.0.2.0/24")}})
		r.expect(401, "POST "+chatPath, "X-Api-Key: office-key", "X-Forwarded-For: 192.0.2.1, 198.51.100.1")
		r.expect(200, "POST "+chatPath, "X-Api-Key: office-key", "X-Forwarded-For: 192.0.2.1")
	}
}

func TestUntrustedProxy(t *testing.T) {
	r := newRig(t, tenantLimits, trusting("192.0.2.0/24"))
	r.expect(401, "POST "+chatPath, "X-Tenant: initech", "X-Forwarded-For: 192.0.2.1")
	if a := r.expect(200, "POST "+chatPath, asAnn, "X-Tenant: initech").attributes; a["tenant"] != "acme" {
		t.Errorf("attributes are %v", a)
	}
}

// TestCredentialHeader covers customers who send no key, and the operator's choice.
func TestCredentialHeader(t *testing.T) {
	r := newRig(t, tenantLimits, trusting("127.0.0.1/32"))
	expect := func(name, path string, headers ...string) {
		t.Helper()
		res := r.expect(200, "POST "+path, append(headers, "X-Tenant: acme")...)
		if policy.BareKey(res.forwarded.Header.Get(name)) != providerKey || strings.Count(res.dump, providerKey) != 1 {
			t.Errorf("want the credential in %s only:\n%s", name, res.dump)
		}
	}
	expect("Authorization", chatPath)
	expect("X-Api-Key", "/ai/v1/messages", "Anthropic-Version: 2023-06-01")
	expect("X-Goog-Api-Key", "/ai/v1beta/models/m:generateContent")
	r.must(r.upstream.SetCredentialHeader("api-key"))
	expect("Api-Key", chatPath, asAnn)
}

// fakeKeys answers lookups with a function.
type fakeKeys func(context.Context, policy.KeyHash) policy.KeyVerdict

func (f fakeKeys) Policies() *policy.Set { return nil }

func (f fakeKeys) Authenticate(
	ctx context.Context, key string, _ map[string]string,
) (*policy.APIKey, policy.KeyVerdict, policy.Decision) {
	if key == "" {
		return nil, policy.KeyMissing, policy.Decision{}
	}
	if v := f(ctx, policy.HashKey(key)); v != policy.KeyValid {
		return nil, v, policy.Decision{}
	}
	return &policy.APIKey{User: "ann"}, policy.KeyValid, policy.Decision{Allowed: true}
}

// TestKeyHasOneBucket shows that a policy keyed by the API key counts calls through the proxy, in any
// header, together with checks.
func TestKeyHasOneBucket(t *testing.T) {
	r := newRig(t, "api_keys: {}\npolicies: {chat: {key: [api_key], limits: [{rate: 3/h}]}}")
	r.expect(200, "POST "+chatPath, asAnn)
	r.expect(200, "POST "+chatPath, "X-Api-Key: "+annKey)
	d, err := r.node.Check(t.Context(), policy.Request{Attributes: map[string]string{"api_key": "Bearer " + annKey}})
	if err != nil || !d.Allowed || d.Remaining != 0 {
		t.Errorf("the third request: %+v, %v", d, err)
	}
	r.expect(429, "POST "+chatPath+"?key="+annKey)
}

func TestAPIChoosesHeaderOfCredential(t *testing.T) {
	for _, c := range []struct{ path, credential, used, want string }{
		{"/v1beta/models/m:generateContent", "key", "Authorization", "X-Goog-Api-Key"},
		{"/v1/publishers/google/models/m:generateContent", "key", "Authorization", "X-Goog-Api-Key"},
		{"/v1/projects/p/locations/l/publishers/google/models/m:generateContent", "ya29.token", "X-Goog-Api-Key", "Authorization"},
		{"/v1beta/interactions", "key", "", "X-Goog-Api-Key"},
		{"/v1beta/openai/chat/completions", "key", "X-Goog-Api-Key", "Authorization"},
		{"/openai/deployments/d/chat/completions", "key", "Authorization", "Api-Key"},
		{"/v1/messages", "key", "X-Api-Key", "X-Api-Key"},
		{"/v1/messages", "key", "Authorization", "Authorization X-Api-Key"},
		{"/model/anthropic.claude-v1:0/converse", "key", "Authorization", "Authorization"},
	} {
		r := httptest.NewRequest("POST", c.path, nil)
		(&forwarder{Upstream: new(Upstream)}).authenticate(r, c.credential, c.used)
		if got := strings.Join(slices.Sorted(maps.Keys(r.Header)), " "); got != c.want {
			t.Errorf("%+v: got %s", c, got)
		}
	}
}

func TestEndUserBelongsToItsTenant(t *testing.T) {
	r := newRig(t, "policies: {seat: {when: {end_user: present}, key: [end_user], limits: {requests: 1/month}}}", func(c *Config) {
		c.AttributeHeaders = AttributeHeaders{endUserAttribute: "X-End-User"}
	})
	r.setKey("drk_OTHER", policy.APIKey{Tenant: "globex"})
	for _, c := range []struct {
		key    string
		status int
	}{{annKey, 200}, {annKey, 429}, {"drk_OTHER", 200}} {
		r.expect(c.status, "POST "+chatPath, "Authorization: Bearer "+c.key, "X-End-User: 1")
	}
}
