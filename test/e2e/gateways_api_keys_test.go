package e2e

import (
	"encoding/base64"
	"fmt"
	"maps"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"

	"github.com/drossel-dev/drossel/bucket/policy"
	"github.com/drossel-dev/drossel/test/machine"
)

// TestGatewaysVerifyAPIKeys checks that the service learns the owner of a key from the node alone, and that
// invalid keys are limited by address.
func TestGatewaysVerifyAPIKeys(t *testing.T) {
	machine.Heavy(t)
	t.Parallel()
	d := start(t, append(slices.Clone(patient), "--name", "n1", "--auth-attribute", "api_key=X-API-Key,api_key=Authorization",
		"--policy", file(t, "limits.yaml", fmt.Sprintf(`
version: 1
api_keys:
  invalid: guesses
  keys: [{hash: %v, user: ann, tenant: "100%% acme", tier: paid}, {hash: %v, user: bob}, {hash: %v, tenant: debtor}]
customers: {}
policies:
  guesses: {key: [ip], limits: [{rate: 2/h}]}
`, policy.HashKey("anns"), policy.HashKey("bobs"), policy.HashKey("unpaid"))))...)
	run(t, "customer", "suspend", "debtor", "--addr", d.http).wants(t, 0)
	service := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		for _, name := range slices.Sorted(maps.Keys(r.Header)) {
			if value := strings.Join(r.Header[name], ","); strings.Contains(strings.ToLower(name), "drossel") && value != "" {
				fmt.Fprintf(w, "%s=%s;", strings.TrimPrefix(name, "X-Drossel-"), value)
			}
		}
	}))
	t.Cleanup(service.Close)
	eachGateway(t, func(t *testing.T, name string, g gateway) {
		relay := newRelay(t, d.http)
		source := machine.Loopback(t, "127.0.6."+map[string]string{"nginx": "1", "caddy": "2", "haproxy": "3", "traefik": "4"}[name])
		at := g.run(t, name, relay.addr, service.Listener.Addr().String(),
			"300ms", "50s", "50ms", "50s", "timeout = 1000 --", "timeout = 55000 --")
		waitFor(t, name+" to have read its routes", func() bool {
			res, _ := request(t, source, "GET", at, "", nil)
			return res.StatusCode == 200
		})
		expect := func(h http.Header, status int, identity string) {
			t.Helper()
			sent := http.Header{
				"X-Drossel-User": {"root", "admin"}, "X-Drossel-Tenant": {"other"}, "X-Drossel-Tier": {"best"},
				"X_drossel_user": {"root"}, "X-Drossel_tier": {"best"},
			}
			maps.Copy(sent, h)
			res, body := request(t, source, "GET", at, "", sent)
			if res.StatusCode != status || status == 200 && body != identity ||
				status == 401 && res.Header.Get("WWW-Authenticate") == "" {
				t.Errorf("%v: %d %v %q, want %d %q", h, res.StatusCode, res.Header, body, status, identity)
			}
		}
		const ann = "Tenant=100% acme;Tier=paid;User=ann;"
		expect(http.Header{"X-Api-Key": {"anns"}}, 200, ann)
		expect(http.Header{"Authorization": {"Bearer bobs"}}, 200, "User=bob;")
		expect(http.Header{"Authorization": {"Basic " + base64.StdEncoding.EncodeToString([]byte("anns:"))}}, 200, ann)
		if name != "traefik" { // it removes such headers last
			expect(http.Header{"X-Api-Key": {"anns"}, "Connection": {"X-Drossel-User"}}, 200, ann)
		}
		expect(nil, 200, "")
		expect(http.Header{"X-Api-Key": {"unpaid"}}, 403, "")
		expect(http.Header{"X-Api-Key": {"wrong"}}, 401, "")
		expect(http.Header{"X-Api-Key": {"other"}}, 401, "")
		expect(http.Header{"X-Api-Key": {"third"}}, 429, "")
		expect(http.Header{"X-Api-Key": {"anns"}}, 429, "")
		if relay.cut(); !g.refuses {
			expect(http.Header{"X-Api-Key": {"anns"}}, 200, "")
		}
	})
}
