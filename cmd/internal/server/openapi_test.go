package server

import (
	"cmp"
	"encoding/json"
	"fmt"
	"maps"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/drossel-dev/drossel/bucket/policy"
	"github.com/drossel-dev/drossel/cmd/internal/api"
	"github.com/drossel-dev/drossel/transport/access"
	"github.com/drossel-dev/drossel/transport/web"
)

const apiPolicies = `
version: 1
customers: {}
policies:
  api:
    key: [user]
    on_missing: skip
    limits: [{name: hourly, rate: 2/h}]
    tiers: {gold: {limits: [{name: hourly, rate: 100/h}]}}
  chat: {key: [tenant], on_missing: skip, limits: {output_tokens: 40k/min, in_flight: 5}}
  uploads: {when: {route: /upload}, key: [user], limits: [{rate: 1/h}], usage: true}
  prepaid: {when: {route: /paid}, key: [user], limits: [{credits: 5}]}
  global: {when: {route: /all}, key: [], limits: [{rate: 1/h}]}
  gateway: {key: [ip], when: {host: shop}, limits: [{rate: 1/h}]}
`

// TestOpenAPI checks a running node against the description that it serves.
func TestOpenAPI(t *testing.T) {
	file := filepath.Join(t.TempDir(), "limits.yaml")
	if err := os.WriteFile(file, []byte(apiPolicies), 0o600); err != nil {
		t.Fatal(err)
	}
	o, n, ls := startNode(t, "--policy", file, "--data-dir", t.TempDir(), "--partitions=7")
	ls.markStarted()
	c := newContract(t, ls.http.Handler)

	checkRoutesAreDescribed(c, web.Paths(o.webConfig(ls, n, nil)))
	callPolicies(c)
	callChecks(c)
	callReservations(c)
	callCustomers(c)
	callCluster(c)
	callDashboard(c)
	callWithBadBodies(c)
	callWithTokens(c)

	// A standalone node has no member to remove, so this one success comes from a stub.
	forget := func(_ *http.Request, in *api.ForgetMemberRequest) (api.ForgetMemberResponse, error) {
		return api.ForgetMemberResponse{Forgotten: in.Member}, nil
	}
	c.handler = web.Handler(nil, web.Config{Routes: []web.Route{web.Post("/v1/members/forget", 100, forget)}})
	c.call(200, "POST /v1/members/forget", `{"member": "n2"}`)

	c.handler = ls.http.Handler
	n.Close()
	c.call(503, "GET /readyz", "")
	c.call(503, "POST /v1/check", `{"policy": "api", "key": "ann"}`)

	for _, op := range c.operations {
		if !op.succeeded && op.path != "/v1/stream" { // a recorder cannot be upgraded
			t.Errorf("%s %s is described, but no successful call was validated", op.method, op.path)
		}
	}
}

// checkRoutesAreDescribed compares the methods of each route, as the Allow header lists them, with
// the description.
func checkRoutesAreDescribed(c *contract, routes []string) {
	source, err := os.ReadFile("../../../node/page/page.go") // the dashboard has a mux of its own
	if err != nil {
		c.t.Fatal(err)
	}
	dashboard := regexp.MustCompile(`mux\.Handle(?:Func)?\("(?:\w+ )?([^"]+)"`).FindAllSubmatch(source, -1)
	if len(dashboard) == 0 {
		c.t.Error("found no routes of the dashboard")
	}
	for _, m := range dashboard {
		routes = append(routes, strings.TrimSuffix(string(m[1]), "{$}"))
	}
	for _, route := range routes {
		switch route {
		case "/v1/limits/":
			route += "{policy}/{key}"
		case "/v1/auth/matching/":
			route += "{path}"
		case "/v1/auth/named/":
			route += "{policy}/{path}"
		}
		w := httptest.NewRecorder()
		c.handler.ServeHTTP(w, httptest.NewRequest("TRACE", "http://127.0.0.1"+wildcard.ReplaceAllString(route, "x"), nil))
		for method := range strings.SplitSeq(cmp.Or(w.Header().Get("Allow"), "GET"), ", ") { // /v1/auth takes any
			if method != "HEAD" && !slices.ContainsFunc(c.operations, func(op *apiOperation) bool {
				return op.method == method && op.path == route
			}) {
				c.t.Errorf("%s %s is missing from cmd/internal/openapi/operations.yaml", method, route)
			}
		}
	}
}

func callPolicies(c *contract) {
	c.call(200, "GET /v1/policies/history", "")
	for _, comment := range []string{"# first", "# second"} {
		body := `{"name": "limits.yaml", "force": false, "text": ` + strconv.Quote(apiPolicies+comment) + `}`
		c.call(200, "POST /v1/policies/apply", body, "X-Drossel-Reason: a test")
	}
	c.call(200, "POST /v1/policies/withdraw", `{}`)
	c.call(200, "GET /v1/policies", "")
	c.call(200, "POST /v1/policies/rollback", `{"number": 1}`)
	c.call(200, "GET /v1/policies", "")
	c.call(200, "GET /v1/policies?number=2", "")
	c.call(200, "GET /v1/policies/history", "")
	c.call(200, "POST /v1/policies/explain", `{"attributes": {"user": "ann", "tier": "gold"}}`)
	c.call(400, "POST /v1/policies/apply", `{"text": "version: 9"}`)
	c.call(404, "POST /v1/policies/rollback", `{"number": 99}`)
	c.call(404, "POST /v1/policies/explain", `{"policy": "none"}`)
	c.call(404, "GET /v1/policies?number=99", "")
	c.rejected("GET /v1/policies?number=0", "")
}

func callChecks(c *contract) {
	const ann = `{"policy": "api", "key": "ann", "cost": 2}`
	c.call(200, "POST /v1/check", ann)
	denial := c.call(200, "POST /v1/wait", ann).text("denial")
	c.call(200, "GET /v1/why?id="+denial, "")
	c.call(200, "POST /ui/api/why", `{"text": "`+denial+`", "hide": true}`)
	c.call(404, "GET /v1/why?id=7QK2-M9TD&tenant=acme", "")
	c.rejected("GET /v1/why", "")
	c.call(200, "POST /v1/check", `{"policy": "api", "parts": ["ann"], "refund": true, "ago": "1s"}`)
	c.call(200, "POST /v1/check", `{"policy": "api", "key_base64": "/w==", "cost": 9, "check_only": true}`)
	c.call(200, "POST /v1/check", `{"attributes": {"user": "bob"}, "request_id": "r", "max_wait": "1s"}`)
	c.call(200, "POST /v1/check", `{"policy": "own", "key": "ann", "limit": {"rate": "5/s", "burst": 9}}`)
	c.call(200, "POST /v1/check_batch", `{"checks": [`+ann+`, {"policy": "none"}]}`)
	c.call(404, "POST /v1/check", `{"policy": "none"}`)
	c.rejected("POST /v1/check", `{"policy": "api", "key": "ann", "cost": -1}`)
	c.rejected("POST /v1/check_batch", `{"checks": [{}`+strings.Repeat(",{}", web.MaxBatch)+`]}`)

	const client = "X-Forwarded-For: 192.0.2.7"
	c.call(200, "GET /v1/auth", "", client, "X-Forwarded-Uri: /", "X-Forwarded-Method: GET", "X-Forwarded-Host: shop")
	c.call(200, "GET /v1/auth/global", "", "X-Forwarded-Uri: /all")
	c.call(429, "GET /v1/auth/gateway?wait=0", "", client)
	c.call(403, "GET /v1/auth?deny=403", "", client, "X-Forwarded-Host: shop")
	c.call(400, "GET /v1/auth/uploads", "", "X-Forwarded-Uri: /upload")
	c.call(404, "GET /v1/auth/none", "")
	c.call(200, "GET /v1/auth/matching/page", "", "X-Forwarded-For: 192.0.2.201")
	c.call(200, "GET /v1/auth/named/gateway/page", "", "X-Forwarded-For: 192.0.2.202")
	c.call(404, "GET /v1/auth/named/none/all", "")

	c.call(200, "POST /v1/breakers/open", `{"policy": "gateway", "reason": "maintenance"}`)
	c.call(503, "GET /v1/auth/gateway", "", client)
	c.call(200, "POST /v1/check", `{"policy": "gateway", "key": "192.0.2.7"}`)
	c.call(200, "GET /ui/api/overview?hide=", "")
	c.call(200, "GET /v1/breakers", "")
	c.call(200, "POST /v1/breakers/close", `{"policy": "gateway"}`)
	c.call(404, "POST /v1/breakers/open", `{"policy": "none"}`)
	c.call(404, "GET /v1/breakers?policy=none", "")

	c.call(200, "POST /v1/enforcement/off", `{"name": "gateway", "reason": "incident", "expires_at": "2999-01-01"}`)
	c.call(200, "GET /ui/api/overview?hide=", "")
	c.call(200, "POST /v1/enforcement/on", `{}`)
	c.call(404, "POST /v1/enforcement/off", `{"name": "none"}`)

	c.call(200, "POST /v1/blocks", `{"network": "198.51.100.0/24", "reason": "scraping", "expires_at": "2999-01-01"}`)
	c.call(200, "POST /v1/blocks", `{"network": "198.51.100.0/24", "force": true}`)
	c.call(429, "GET /v1/auth/gateway", "", "X-Forwarded-For: 198.51.100.7")
	c.call(200, "POST /v1/check", `{"policy": "gateway", "key": "198.51.100.7"}`)
	c.call(200, "GET /v1/blocks?network=198.51.100.7", "")
	c.call(200, "POST /v1/blocks/remove", `{"network": "198.51.100.0/24"}`)
	c.call(404, "POST /v1/blocks/remove", `{"network": "198.51.100.0/24"}`)
	c.call(400, "POST /v1/blocks", `{"network": "0.0.0.0/0"}`)
	c.call(400, "GET /v1/blocks?network=example.com", "")
	c.call(200, "POST /v1/blocks/lists", `{"name": "scrapers", "networks": ["198.51.100.0/24", "10.0.0.1"]}`)
	c.call(200, "GET /v1/blocks?network=198.51.100.7", "")
	c.call(200, "POST /v1/blocks/lists/remove", `{"name": "scrapers"}`)
	c.call(404, "POST /v1/blocks/lists/remove", `{"name": "scrapers"}`)
}

func callReservations(c *contract) {
	reserve := func(more string) string {
		id := c.call(200, "POST /v1/reserve", `{"policy": "chat", "key": "acme", `+more+`}`).text("id")
		return `{"id": "` + id + `"`
	}
	id := reserve(`"costs": {"output_tokens": 100}, "life": "1m"`)
	c.call(200, "POST /v1/begin", id+`}`)
	c.call(200, "POST /v1/extend", id+`, "costs": {"output_tokens": 200}}`)
	c.call(200, "POST /v1/settle", id+`, "used": {"output_tokens": 97}, "estimated": true, "served": {"model": "m"}}`)
	c.call(200, "POST /v1/settle", id+`}`)
	c.call(200, "POST /v1/cancel", reserve(`"known": {"output_tokens": 5}, "begin": true`)+`, "failed": true}`)
	c.call(200, "POST /v1/reserve", `{"policy": "chat", "key": "acme", "known": {"output_tokens": 99999}}`)
	c.call(400, "POST /v1/settle", `{"id": "none"}`)
	c.call(404, "POST /v1/reserve", `{"policy": "none"}`)
	c.rejected("POST /v1/reserve", `{"policy": "chat", "key": "acme", "refund": true}`)
}

func callCustomers(c *contract) {
	for _, path := range []string{"/v1/limits/api/eve", "/v1/limits/global"} {
		c.call(404, "GET "+path, "")
		c.call(200, "PUT "+path, `{"limits": [{"rate": "3/s"}]}`)
		c.call(200, "GET "+path, "")
		c.call(200, "DELETE "+path, "")
	}
	c.call(404, "PUT /v1/limits/none/eve", `{"unlimited": true}`)
	c.call(400, "PUT /v1/limits/api/eve", `{"tier": "none"}`)
	c.call(200, "PUT /v1/limits/api/%FF", `{"unlimited": true}`)
	c.call(200, "PUT /v1/limits/chat/acme", `{"limits": {"output_tokens": "1M/min"}}`)
	const keys = `"keys": [{"policy": "api", "key": "eve", "limits": {"tier": "gold"}},
		{"policy": "api", "parts": ["bob"], "limits": null}, {"policy": "none", "key": "a", "limits": null}]}`
	c.call(200, "POST /v1/limits", `{"dry_run": true, `+keys)
	c.call(200, "POST /v1/limits", `{`+keys)
	c.call(200, "GET /v1/limits", "")
	c.call(200, "GET /v1/limits?policy=api&prefix=&after="+c.call(200, "GET /v1/limits?policy=api&most=1", "").text("next"), "")
	c.rejected("GET /v1/limits?most=0", "")
	c.rejected("GET /v1/limits?most=1001", "")

	c.call(200, "POST /v1/api-keys", fmt.Sprintf(`{"keys": [{"hash": "none"}, {"hash": "%s", "revoke": true},
		{"hash": "%s", "user": "eve", "tenant": "acme", "tier": "gold", "addresses": ["10.0.0.0/8"]}]}`,
		policy.HashKey("a"), policy.HashKey("b")))
	c.call(200, "GET /v1/api-keys?tenant=acme&user=eve&tenant_prefix=ac&most=10", "")
	c.rejected("GET /v1/api-keys?most=0", "")
	generated := c.call(200, "POST /v1/api-keys/generate", `{"user": "ann", "tenant": "ann", "name": "ci"}`).text("secret")
	keyPath := "/v1/api-keys/" + policy.HashKey(generated).String()
	c.call(400, "POST /v1/api-keys/generate", `{"name": "no owner"}`)
	c.call(200, "PATCH "+keyPath, `{"tier": "gold", "addresses": [], "expires_at": "2099-01-01"}`)
	c.call(400, "PATCH "+keyPath, `{"user": "", "tenant": "", "tier": ""}`)
	c.call(200, "POST "+keyPath+"/rotate", `{"grace": "1h"}`)
	c.call(200, "PATCH /v1/customers/ann", `{"tier": "gold", "billing_day": 17, "suspended": false}`)
	c.rejected("PATCH /v1/customers/ann", `{"billing_day": 32}`)
	c.call(200, "POST /v1/customers", `{"customers": [{"id": "a/b"}, {"id": "bob", "remove": true}, {"id": ""}]}`)
	c.rejected("POST /v1/customers", `{}`)
	c.call(200, "GET /v1/customers?prefix=a&most=1", "")
	c.rejected("GET /v1/customers?most=0", "")
	c.call(200, "GET /v1/customers/ann", "")
	c.call(400, "GET /v1/customers/%00", "")
	c.call(200, "DELETE /v1/customers/ann", "")
	c.call(400, "DELETE /v1/customers/%00", "")
	c.call(200, "DELETE "+keyPath, "")
	c.call(400, "DELETE /v1/api-keys/none", "")
	c.call(404, "PATCH "+keyPath, `{"name": "revoked"}`)
	c.call(404, "POST "+keyPath+"/rotate", `{}`)
	c.call(200, "POST /v1/customers/globex/charge", `{"policy": "chat", "costs": {"output_tokens": 5}}`)
	c.rejected("POST /v1/customers/globex/charge", `{}`)
	c.call(200, "POST /v1/customers/globex/refund", `{"policy": "chat", "costs": {"output_tokens": 5}, "ago": "1s"}`)
	c.call(400, "POST /v1/customers/globex/refund", `{"policy": "global"}`)
	c.call(200, "POST /v1/customers/globex/erase", `{}`)
	c.call(400, "POST /v1/customers/%00/erase", `{}`)

	c.call(200, "GET /v1/usage?policy=api&key=ann&attr=tier%3Dgold", "")
	c.call(200, "GET /v1/usage?policy=api&key=bob", "")
	c.call(404, "GET /v1/usage?policy=none&key=ann", "")
	c.rejected("GET /v1/usage?key=ann", "")
	c.call(200, "GET /v1/usage/history?policy=uploads&from=2000-01-01&until=2999-01-01&subject=ann&by=day,model", "")
	c.call(404, "GET /v1/usage/history?policy=none", "")
	c.rejected("GET /v1/usage/history?policy=uploads&subject=", "")
	c.call(200, "POST /v1/credits", `{"policy": "prepaid", "key": "ann", "amount": "20", "id": "pay_1"}`)
	c.call(409, "POST /v1/credits", `{"policy": "prepaid", "parts": ["ann"], "amount": 21, "id": "pay_1"}`)
	c.call(400, "POST /v1/credits", `{"policy": "api", "key": "ann", "amount": "20", "id": "pay_1"}`)
	c.rejected("POST /v1/credits", `{"policy": "prepaid", "key": "ann", "amount": "20"}`)
	c.call(200, "GET /v1/usage?policy=prepaid&key=ann", "")
	c.call(200, "POST /v1/pause", `{"policy": "free", "key": "ann", "limit": {"rate": "1/s"}, "duration": "1h"}`)
	c.call(200, "POST /v1/check", `{"policy": "free", "key": "ann", "limit": {"rate": "1/s"}}`)
	c.call(200, "GET /v1/usage?policy=free&key=ann", "")
	c.call(400, "POST /v1/pause", `{"policy": "api", "key": "ann", "duration": "5s"}`)
	c.call(404, "POST /v1/pause", `{"policy": "none", "key": "ann", "duration": "5s"}`)
	c.rejected("POST /v1/pause", `{"policy": "api", "key": "ann", "duration": 5}`)
	c.call(200, "POST /v1/reset", `{"policy": "api", "key": "ann"}`)
	c.call(200, "POST /v1/reset", `{"policy": "free", "parts": ["ann"], "inline": true}`)
	c.call(400, "POST /v1/reset", `{"policy": "api", "attributes": {"user": "ann"}, "name": "none"}`)
	c.call(404, "POST /v1/reset", `{"policy": "none", "key": "ann"}`)
	c.rejected("POST /v1/reset", `{"policy": "api", "key": "ann", "cost": 1}`)
	c.call(200, "POST /v1/keys/forget", `{"policy": "api", "parts": ["bob"], "dry_run": true}`)
	c.call(200, "POST /v1/keys/forget", `{"attribute": "user", "value": "eve", "keep_counts": true}`)
	c.call(400, "POST /v1/keys/forget", `{}`)
}

func callCluster(c *contract) {
	for _, path := range []string{
		"/livez", "/readyz", "/metrics", "/openapi.json", "/v1/members", "/v1/doctor", "/v1/ring", "/v1/ring/partitions",
		"/v1/leases", "/v1/upgrade", "/v1/differences", "/v1/tokens", "/v1/audit",
		"/v1/audit?after=2000-01-01T00:00:00Z&most=1", "/v1/doctor?policies=true&charges=true",
	} {
		c.call(200, "GET "+path, "")
	}
	c.call(200, "GET /metrics", "", "Accept: application/openmetrics-text")
	c.call(200, "POST /v1/backup", `{}`)
	c.call(200, "POST /v1/upgrade/finalize", `{}`)
	c.call(409, "POST /v1/members/forget", `{"member": "n2"}`)
	c.rejected("GET /v1/doctor?policies=all", "")
	c.rejected("GET /v1/audit?after=yesterday", "")
}

func callDashboard(c *contract) {
	c.call(302, "GET /ui", "")
	for _, path := range []string{
		"", "main.js", "page.css", "icon.svg", "api/overview?policy=api", "api/leases", "api/policies",
		"api/policy?name=api",
	} {
		c.call(200, "GET /ui/"+path, "")
	}
	for _, path := range []string{"none.js", "api/overview?policy=none", "api/policy?name=none"} {
		c.call(404, "GET /ui/"+path, "")
	}
	c.call(200, "POST /ui/api/why", `{"text": "nobody"}`)
	c.call(200, "POST /ui/api/search", `{"text": "AN"}`)
	c.rejected("POST /ui/api/search", `{}`)
	c.call(200, "POST /ui/api/customer", `{"id": "ann", "hide": true}`)
	c.rejected("POST /ui/api/customer", `{}`)
	c.call(200, "POST /ui/api/usage", `{}`)
	c.call(404, "POST /ui/api/usage", `{"policy": "none"}`)
	c.rejected("POST /ui/api/usage", `{"policy": 5}`)
	c.call(200, "POST /ui/api/try", `{"policy": "api", "attributes": {"user": "ann"}}`)
	c.call(200, "POST /ui/api/try", `{"policy": "chat", "costs": {"output_tokens": 5}}`)
	c.rejected("POST /ui/api/try", `{"policy": 5}`)
}

// callWithBadBodies sends each operation bodies that both the node and the description must reject.
func callWithBadBodies(c *contract) {
	huge := strings.Repeat(" ", 48<<20+1) // more than a block list
	for _, op := range c.operations {
		if op.spec["requestBody"] == nil {
			continue
		}
		call := op.method + " " + wildcard.ReplaceAllString(op.path, "api")
		c.rejected(call, `[]`)
		if strings.HasPrefix(op.path, "/v1/") {
			c.rejected(call, `{"misspelt": 1}`)
			c.send(call, huge).expect(413)
		}
		if x := c.send(call, `[]`, "Content-Type: text/plain"); op.has(415) {
			x.expect(415)
		}
	}
}

// callWithTokens checks that each operation admits exactly the roles that the description lists.
func callWithTokens(c *contract) {
	c.call(409, "POST /v1/tokens", `{"name": "first", "role": "read"}`)
	tokens := map[access.Role]string{}
	for _, role := range []access.Role{access.Admin, access.Check, access.Read, access.Tenant} {
		body := fmt.Sprintf(`{"name": "%s", "role": "%[1]s"}`, role)
		tokens[role] = c.call(200, "POST /v1/tokens", body).text("token")
	}
	c.call(200, "POST /v1/tokens",
		`{"name": "shop", "role": "check", "policies": ["a*"], "networks": ["10.0.0.0/8"], "rate": "9/s", "lasts": "1h"}`)
	c.call(200, "POST /v1/tokens/revoke", `{"name": "shop"}`)
	c.call(404, "POST /v1/tokens/revoke", `{"name": "none"}`)
	c.call(409, "POST /v1/tokens/revoke", `{"name": "admin", "force": false}`)
	c.call(200, "GET /v1/tokens", "")
	c.rejected("POST /v1/tokens", `{"name": "a", "role": "root"}`)

	for _, op := range c.operations {
		if strings.HasPrefix(op.path, "/v1/auth") { // its statuses are meant for the gateway's client
			continue
		}
		call := op.method + " " + wildcard.ReplaceAllString(op.path, "api")
		security, _ := json.Marshal(op.spec["security"])
		open := string(security) == "[]"
		if got := c.send(call, "", "Authorization: Bearer "+access.NewText()).Code; (got != http.StatusUnauthorized) != open {
			c.t.Errorf("%s with an unknown token: status %d, but the description has %s", call, got, security)
		}
		for _, role := range slices.Sorted(maps.Keys(tokens)) {
			listed := open || strings.Contains(string(security), strconv.Quote(string(role)))
			if got := c.send(call, "", "X-Drossel-Token: "+tokens[role]).Code; (got != http.StatusForbidden) != listed {
				c.t.Errorf("%s with the role %s: status %d, but the description has %s", call, role, got, security)
			}
		}
	}
}
