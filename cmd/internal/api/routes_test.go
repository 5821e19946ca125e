package api

import (
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"strings"
	"testing"

	"github.com/drossel-dev/drossel/bucket/policy"
	"github.com/drossel-dev/drossel/node"
	"github.com/drossel-dev/drossel/transport/door"
	"github.com/drossel-dev/drossel/transport/web"
)

const policies = `
version: 1
api_keys: {}
customers: {}
policies:
  api:
    key: [user]
    limits: [{name: hour, rate: 10/h}, {name: day, rate: 100/d}]
    tiers: {gold: {limits: [{name: hour, rate: 100/h}, {name: day, rate: 1000/d}]}}
  llm: {key: [tenant, model], limits: [{rate: 10/h}]}
  ceiling: {key: [], limits: [{rate: 1000/h}]}
`

// newAdmin returns the Admin of a standalone node.
func newAdmin(t *testing.T) *Admin {
	t.Helper()
	set, err := policy.Parse("limits.yaml", []byte(policies))
	if err != nil {
		t.Fatal(err)
	}
	n, err := node.New(node.Config{Name: "n1", Policies: set})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { n.Close() })
	if err := n.Start(t.Context()); err != nil {
		t.Fatal(err)
	}
	return &Admin{Node: n, Logger: slog.New(slog.DiscardHandler)}
}

func send(a *Admin, call, contentType, body string) *httptest.ResponseRecorder {
	method, target, _ := strings.Cut(call, " ")
	r, w := httptest.NewRequest(method, target, strings.NewReader(body)), httptest.NewRecorder()
	r.Header.Set("Content-Type", contentType)
	web.Handler(nil, web.Config{Routes: a.Routes()}).ServeHTTP(w, r)
	return w
}

// An exchange is a request, and the status and a part of the body that it should get.
type exchange struct {
	call, body string
	status     int
	want       string
}

func expect(t *testing.T, a *Admin, exchanges []exchange) {
	t.Helper()
	for _, e := range exchanges {
		w := send(a, e.call, "application/json", e.body)
		if w.Code != e.status || !strings.Contains(w.Body.String(), e.want) || !json.Valid(w.Body.Bytes()) {
			t.Errorf("%s %.100s: %d %s, want %d and %s", e.call, e.body, w.Code, w.Body, e.status, e.want)
		}
	}
}

func TestPolicies(t *testing.T) {
	apply := func(name, more string) string {
		return fmt.Sprintf(`{"name": %q, "text": %q%s}`, name, policies+"# "+name, more)
	}
	expect(t, newAdmin(t), []exchange{
		{"GET /v1/policies", "", 200, `ceiling`},
		{"GET /v1/policies?number=9", "", 404, "no such revision"},
		{"GET /v1/policies?number=0", "", 400, "number is"},
		{"GET /v1/policies?number=x", "", 400, "number is"},
		{"POST /v1/policies", "{}", 405, "GET"},
		{"POST /v1/policies/apply", apply("", ""), 200, `"name":"policies"`},
		{"POST /v1/policies/apply", apply("second", `, "force": true`), 200, `"name":"second"`},
		{"GET /v1/policies?number=2", "", 200, `# second`},
		{"GET /v1/policies/history", "", 200, `{"node":"n1","editions":[`},
		{"POST /v1/policies/apply", `{"name": "bad.yaml", "text": "["}`, 400, "bad.yaml:1"},
		{"POST /v1/policies/apply", apply("x", `, "refuse_loss": ""`), 400, "refuse_loss is"},
		{"POST /v1/policies/apply", `{}`, 400, "text is missing"},
		{"POST /v1/policies/apply", `{"txt": "t"}`, 400, `did you mean \"text\"`},
		{"POST /v1/policies/rollback", `{"number": 1, "force": true}`, 200, `"name":"policies"`},
		{"POST /v1/policies/rollback", `{"number": 2}`, 200, `"name":"second"`},
		{"POST /v1/policies/rollback", `{"number": -2}`, 400, "want"},
		{"POST /v1/policies/withdraw", `{}`, 200, `"withdrawn":true`},
		{"POST /v1/policies/explain", `{"policy": "api", "attributes": {"user": "ann"}}`, 200, `"api"`},
		{"POST /v1/policies/explain", `{"cost": "x"}`, 400, "cost"},
		{"POST /v1/policies/explain", `{"http": {}}`, 400, "unknown field"},
	})
}

func TestRefusedEditKeepsItsReason(t *testing.T) {
	err := withStatus(fmt.Errorf("%w: %w", policy.ErrInvalidPolicy, policy.ErrLoss))
	if !errors.Is(err, web.ErrConflict) || errors.Is(err, policy.ErrInvalidPolicy) || door.Reason(err) != "state_loss" {
		t.Errorf("got %v with the reason %q, want a conflict with state_loss", err, door.Reason(err))
	}
}

func TestChangesNeedJSON(t *testing.T) {
	a := newAdmin(t)
	for _, route := range a.Routes() {
		want, hasBody := map[string]int{"POST": 415, "PATCH": 415, "PUT": 400}[route.Method]
		call := route.Method + " " + strings.NewReplacer("{", "", "}", "", "limits/", "limits/api/ann").Replace(route.Path)
		if !hasBody {
			continue
		}
		if w := send(a, call, "text/plain", "{}"); w.Code != want || !strings.Contains(w.Body.String(), "application/json") {
			t.Errorf("%s accepts what a page of another site can send: %d %s", call, w.Code, w.Body)
		}
	}
	if w := send(a, "POST /v1/policies/explain", "application/json; charset=utf-8", "{}"); w.Code != http.StatusOK {
		t.Errorf("with a charset: %d %s", w.Code, w.Body)
	}
}

func TestOverrides(t *testing.T) {
	expect(t, newAdmin(t), []exchange{
		{"PUT /v1/limits/api/acme", `{"tier": "gold"}`, 200, `"owner":"n1","kept":false,"copied":false}`},
		{"GET /v1/limits/api/acme", "", 200, `{"limits":{"tier":"gold"},"number":`},
		{"DELETE /v1/limits/api/acme", "", 200, `"number":`},
		{"GET /v1/limits/api/acme", "", 404, `"reason":"no_override"`},
		{"PUT /v1/limits/llm/a%2Fb/x%20y", `{"unlimited": true}`, 200, `"owner"`},
		{"GET /v1/limits?policy=llm&prefix=a%2Fb&most=9", "", 200, `{"keys":[{"policy":"llm","parts":["a/b","x y"],"limits":{"unlimited":true},`},
		{"PUT /v1/limits/api/..", `{"unlimited": true}`, 200, `"owner"`},
		{"GET /v1/limits/api/%2E%2E", "", 200, `{"unlimited":true}`},
		{"PUT /v1/limits/api/%FF", `{"unlimited": true}`, 200, `"owner"`},
		{"GET /v1/limits?policy=api", "", 200, `"parts_base64":["/w=="]`},
		{"PUT /v1/limits/ceiling", `{"unlimited": true}`, 200, `"owner"`},
		{"PUT /v1/limits/api/", `{"tier": "gold"}`, 400, "with one segment per key part"},
		{"PUT /v1/limits/", `{"tier": "gold"}`, 400, "with one segment per key part"},
		{"PUT /v1/limits/none/acme", `{"tier": "gold"}`, 404, "unknown_policy"},
		{"PUT /v1/limits/api/acme", `tier: gold`, 400, "not JSON"},
		{"PUT /v1/limits/api/acme", `{"tier": "` + strings.Repeat("x", maxOverride) + `"}`, 413, "too_large"},
		{"POST /v1/limits/api/acme", `{}`, 405, "PUT"},
		{"GET /v1/limits?policy=api&prefix=50%", "", 400, "malformed query"},
		{"GET /v1/limits?policy=", "", 400, "policy is empty"},
		{"GET /v1/limits?most=x", "", 400, "most is"},
		{"GET /v1/limits?key=x", "", 400, "want policy, prefix, after and most"},
	})
}

func TestSecretPartsAreNotListed(t *testing.T) {
	listed := overrideCache{}.listed(&policy.ListedKey{Parts: []string{"", "ann"}, Secret: []bool{true, false}, Text: "{tier: gold}"})
	if got, _ := json.Marshal(listed); !strings.Contains(string(got), `"parts":[null,"ann"],"limits":{"tier":"gold"}`) {
		t.Errorf("got %s", got)
	}
}

func TestBatchOfOverrides(t *testing.T) {
	expect(t, newAdmin(t), []exchange{
		{"POST /v1/limits", `{"keys": [7, {"policy": "none", "key": "x", "limits": null}, {"policy": "api", "key": "ann", "limits": {"tier": "gold"}}]}`,
			200, `"reason":"unknown_policy"}},{"number":`},
		{"GET /v1/limits/api/ann", "", 200, `{"tier":"gold"}`},
		{"POST /v1/limits", `{"dry_run": true, "keys": [{"policy": "api", "key": "ann", "limits": null}, 7]}`,
			200, `{"results":[{"was":{"tier":"gold"},"limits":null},{"error":{"code":"invalid_argument"`},
		{"POST /v1/limits", `{"dry_run": true, "keys": [{"policy": "api", "key": "ann", "limits": {"limits": [{"name": "hour", "rate": "1/h"}]}}]}`,
			200, `"dropped":["day"]`},
		{"GET /v1/limits/api/ann", "", 200, `{"tier":"gold"}`},
		{"POST /v1/limits", `{"keys": [{"policy": "api", "key": "bob", "limits": {"tier": "gold"}, "expires_at": "2100-01-01T00:00:00Z"}]}`, 200, `"number"`},
		{"GET /v1/limits/api/bob", "", 200, `2100-01-01`},
		{"POST /v1/limits", `{"keys": [{"policy": "api", "key": "bob"}]}`, 200, `null removes`},
		{"POST /v1/limits", `{"keys": [{"policy": "api", "parts": ["a", null], "limits": null}]}`, 200, "a part of the key is null"},
		{"POST /v1/limits", `{"keys": [{"policy": "api", "parts": ["a"], "key": "a", "limits": null}]}`, 200, `\"key\" or \"parts\"`},
		{"POST /v1/limits", `{"keys": [` + strings.Repeat("0,", 1000) + `0]}`, 400, "at most 1000"},
		{"POST /v1/limits", `{"dry_run": "yes", "keys": []}`, 400, "dry_run"},
		{"POST /v1/limits", `{}`, 400, "keys"},
	})
}

// TestAPIKeys checks that each key is set or refused by itself, and that no response repeats a key that was
// sent in place of its hash.
func TestAPIKeys(t *testing.T) {
	a, hash := newAdmin(t), policy.HashKey("k").String()
	w := send(a, "POST /v1/api-keys", "application/json", strings.ReplaceAll(`{"keys": [
		{"hash": "H", "expires_at": "2100-01-01T00:00:00Z"}, {"hash": "the-key-itself", "user": "ann"}, {"hash": "H"},
		{"hash": "H", "revoke": true, "user": "ann"}, {"hash": "H", "user": "ann", "addresses": ["192.0.2.1"]}]}`, "H", hash))
	var got struct{ Results []struct{ Error *web.Error } }
	if err := json.Unmarshal(w.Body.Bytes(), &got); err != nil || len(got.Results) != 5 || strings.Contains(w.Body.String(), "the-key-itself") {
		t.Fatalf("%d %s", w.Code, w.Body)
	}
	for i, fails := range []bool{false, true, true, true, false} {
		if (got.Results[i].Error != nil) != fails {
			t.Errorf("item %d has the error %v", i, got.Results[i].Error)
		}
	}
	expect(t, a, []exchange{
		{"GET /v1/api-keys?user=ann", "", 200, `{"keys":[{"hash":"` + hash + `","user":"ann","addresses":["192.0.2.1/32"],"expires_at":"2100`},
		{"GET /v1/api-keys?user=an", "", 200, `{"keys":[]}`},
		{"GET /v1/api-keys?tenant=acme", "", 200, `{"keys":[]}`},
		{"GET /v1/api-keys?user=", "", 400, "user is empty"},
		{"GET /v1/api-keys?owner=ann", "", 400, "unknown parameter"},
		{"DELETE /v1/api-keys//" + hash, "", 400, "the ID in the path is empty"},
		{"DELETE /v1/api-keys/" + hash, "", 200, `"owner"`},
		{"GET /v1/api-keys", "", 200, `{"keys":[]}`},
	})
}

func TestBatchLogsInternalErrorsOnce(t *testing.T) {
	var log strings.Builder
	a := &Admin{Logger: slog.New(slog.NewTextHandler(&log, nil))}
	items := []json.RawMessage{[]byte("{}"), []byte("7"), []byte("{}")}
	got, err := json.Marshal(applyBatch(a, httptest.NewRequest("POST", "/", nil), "setting", items,
		func(*struct{}) (int, error) { return 0, nil },
		func(changes []int) []itemResult {
			return convertAll(changes, func(*int) itemResult { return itemResult{err: errors.New("disk of 10.0.0.9")} })
		}))
	if err != nil || strings.Count(string(got), "see the server log") != 2 || strings.Contains(string(got), "10.0.0.9") {
		t.Errorf("response %s, %v, want two internal errors without details", got, err)
	}
	if strings.Count(log.String(), "disk of 10.0.0.9") != 1 {
		t.Errorf("log %q, want the error once", log.String())
	}
}

func TestDisklessNodeOnlyRemoves(t *testing.T) {
	a, hash := newAdmin(t), policy.HashKey("k").String()
	a.Diskless = func(*policy.Set) error { return errNoDataDir }
	expect(t, a, []exchange{
		{"POST /v1/policies/apply", fmt.Sprintf(`{"text": %q, "force": true}`, policies), 400, "--data-dir"},
		{"POST /v1/api-keys/generate", `{"user": "ann"}`, 400, "--data-dir"},
		{"POST /v1/api-keys", `{"keys": [{"hash": "` + hash + `", "user": "ann"}]}`, 200, "--data-dir"},
		{"POST /v1/api-keys", `{"keys": [{"hash": "` + hash + `", "revoke": true}]}`, 200, `"owner"`},
		{"PATCH /v1/customers/acme", `{"tier": "gold"}`, 400, "--data-dir"},
		{"DELETE /v1/customers/acme", "", 200, `"owner"`},
	})
}

// TestSuspensionGap also checks that a node which verifies JWTs serves all routes of customers.
func TestSuspensionGap(t *testing.T) {
	a := newAdmin(t)
	a.SuspensionGap = func() string { return "Tokens still work." }
	expect(t, a, []exchange{
		{"PATCH /v1/customers/acme", `{"tier": "gold"}`, 200, `"copied":false}`},
		{"POST /v1/customers/acme/charge", `{"policy": "llm", "attributes": {"model": "m"}}`, 200, `"allowed":true`},
		{"PATCH /v1/customers/acme", `{"suspended": true}`, 200, `"warning":"Tokens still work."`},
		{"PATCH /v1/customers/acme", `{"remove": true}`, 400, "unknown field"},
	})
}

func TestBlocks(t *testing.T) {
	a := newAdmin(t)
	a.Proxies = []netip.Prefix{netip.MustParsePrefix("198.51.100.0/24")}
	expect(t, a, []exchange{
		{"POST /v1/blocks", `{"network": "198.51.100.7"}`, 400, "--trusted-networks"},
		{"POST /v1/blocks", `{"network": "198.51.100.7", "force": true, "reason": "ticket 7"}`, 200, "ticket 7"},
		{"POST /v1/blocks/remove", `{"network": "198.51.100.7", "force": true}`, 400, "unknown field"},
		{"POST /v1/blocks/remove", `{"network": "198.51.100.8"}`, 404, "no such block"},
		{"POST /v1/blocks/lists", `{"name": "drop", "networks": ["203.0.113.0/24", "x"]}`, 400, "networks[1] is"},
		{"POST /v1/blocks/lists", `{"name": "drop", "networks": null}`, 400, "want an array"},
	})
}

func TestWhyNeverDropsTenant(t *testing.T) {
	const why = "GET /v1/why?id=7QK2-M9TD&tenant="
	expect(t, newAdmin(t), []exchange{
		{why + "acme", "", 404, "no such denial"},
		{why, "", 400, "tenant is empty"},
		{why + "a;b", "", 400, "malformed query"},
		{why + "50%", "", 400, "malformed query"},
	})
}

func TestForgetMember(t *testing.T) {
	const forget = "POST /v1/members/forget"
	expect(t, newAdmin(t), []exchange{
		{forget, `{"member":"n2"}`, 409, `"conflict"`},
		{forget, `{}`, 400, `want {\"member\": ID}`},
		{forget, `{"member":["n2"]}`, 400, "member: want"},
		{forget, `{"membre":"n2"}`, 400, `did you mean \"member\"?`},
		{forget, `{"member":"n2"} x`, 400, "invalid_argument"},
		{forget, `{"member":"` + strings.Repeat("n", tiny) + `"}`, 413, "too_large"},
		{"GET /v1/members/forget", "", 405, "method_not_allowed"},
	})
	if err := withStatus(node.ErrNotMember); !errors.Is(err, web.ErrNotFound) {
		t.Errorf("an unknown member: %v", err)
	}
}
