package e2e

import (
	"errors"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/drossel-dev/drossel/bucket/policy"
	"github.com/drossel-dev/drossel/test/machine"
	"github.com/drossel-dev/drossel/transport/api"
	"github.com/drossel-dev/drossel/transport/door"
)

// exampleFiles are the example services, by the language of their code blocks.
var exampleFiles = map[string]string{
	"yaml":   goExamplesDir + "/paidapi/limits.yaml",
	"go":     goExamplesDir + "/paidapi/main.go",
	"js":     nodeClientDir + "/example/app.mjs",
	"python": pythonClientDir + "/example/app.py",
}

func readExample(t *testing.T, language string) string {
	t.Helper()
	text, err := os.ReadFile(filepath.Join(repo(t), exampleFiles[language]))
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}

func TestGuideQuotesExampleServices(t *testing.T) {
	words := func(text string) string { return strings.Join(strings.Fields(text), " ") }
	const guide = "cmd/drossel/docs/guides/sell-an-api.md"
	_, section, _ := strings.Cut(readConfig(t, filepath.Join(repo(t), guide)), "\n## Write the service\n")
	for language, name := range exampleFiles {
		blocks := blocksIn(language, guide, section)
		if len(blocks) == 0 {
			t.Errorf("the guide does not quote %s", name)
		}
		for _, b := range blocks {
			if !strings.Contains(words(readExample(t, language)), words(b.text)) {
				t.Errorf("%s does not have:\n%s", name, b.text)
			}
		}
	}
}

func TestExampleServices(t *testing.T) {
	machine.Heavy(t)
	t.Parallel()
	c := startPaidCluster(t, readExample(t, "yaml"))
	tokens := make(map[string]string)
	for _, role := range []string{"admin", "check", "customers"} {
		var out struct{ Token string }
		c.call(t, "POST", "tokens", object{"name": role, "role": role}, &out)
		tokens[role] = out.Token
	}
	backend := api.Customers{URLs: c.urls, Token: tokens["customers"]}
	var pinned frameworks
	services := map[string]func(*testing.T) *exec.Cmd{
		"go":   func(t *testing.T) *exec.Cmd { return exec.CommandContext(t.Context(), pinned.buildGo(t, "./paidapi")) },
		"node": func(t *testing.T) *exec.Cmd { return pinned.node(t, "example/app.mjs") },
		"python": func(t *testing.T) *exec.Cmd {
			const uvicorn = "import sys, uvicorn; sys.stderr = sys.stdout; uvicorn.main()" // it logs its URL
			return pinned.python(t, "-c", uvicorn, "--app-dir", "example", "--port", "0", "app:app")
		},
	}
	requests, exports := make(map[string]int), make(map[string]int)
	for tenant, service := range services {
		t.Run(tenant, func(t *testing.T) {
			cmd := service(t)
			cmd.Env = append(cmd.Environ(), "PORT=0", "CHECK_TOKEN="+tokens["check"], "CUSTOMERS_TOKEN="+backend.Token,
				"DROSSEL_URLS="+strings.Join(c.urls, " "), "DROSSEL_ENDPOINTS="+strings.Join(c.endpoints, " "))
			s := &exampleService{t: t, url: startNodeApp(t, cmd), requests: requests, exports: exports}
			s.visit(c, backend, tenant)
		})
	}
	c.awaitBill(t, "api", requests)
	c.awaitBill(t, "exports", exports)
	for tenant := range requests {
		plan, credits := c.used(t, "api", tenant), c.used(t, "exports", tenant)
		if plan != requests[tenant] || credits != exports[tenant] {
			t.Errorf("%s has used %d requests and %d credits, want %d and %d",
				tenant, plan, credits, requests[tenant], exports[tenant])
		}
	}
	t.Run("roles", func(t *testing.T) { checkBackendRoles(t, c, backend, tokens["check"]) })
}

// An exampleService counts by tenant what a service has served.
type exampleService struct {
	t                 *testing.T
	url               string
	requests, exports map[string]int
}

// expect sends one request for each of the statuses.
func (s *exampleService) expect(tenant, key, route string, statuses ...int) {
	s.t.Helper()
	method, path, _ := strings.Cut(route, " ")
	for i, want := range statuses {
		got, body := sendJSON(s.t, method, s.url+path, key, nil)
		if got != want || (path == "/me" && got == http.StatusOK && string(body) != tenant) {
			s.t.Fatalf("%s, request %d: %d %s, want %d", route, i+1, got, body, want)
		}
		switch got {
		case http.StatusOK, http.StatusPaymentRequired, http.StatusUnprocessableEntity: // the handler has run
			s.requests[tenant]++
		}
		if got == http.StatusOK && method == "POST" {
			s.exports[tenant]++
		}
	}
}

// visit uses the service as two customers at one address.
func (s *exampleService) visit(c paidCluster, backend api.Customers, free string) {
	const export = "POST /export?format=csv"
	t, pro := s.t, free+"-pro"
	c.call(t, "PATCH", "customers/"+pro, object{"tier": "pro"}, nil)
	key, proKey := c.newKey(t, free), c.newKey(t, pro)
	c.grantTrial(t, free)
	c.grantTrial(t, pro)
	s.expect("", "", "GET /me", 401)
	s.expect("", "invented", export, 401)
	s.expect(free, key, "POST /export?format=pdf", 422)
	s.expect(free, key, export, 200, 200, 402)
	c.call(t, "POST", "credits", object{"policy": "exports", "key": free, "amount": "5", "id": "payment"}, nil)
	s.expect(free, key, export, 200, 429, 429, 429)
	s.expect(pro, proKey, export, 200)

	next, rotated := backend.RotateKey(t.Context(), policy.HashKey(key), 0)
	if rotated.Err != nil || rotated.Key.Name != "production" {
		t.Fatalf("rotation: %+v", rotated)
	}
	c.awaitDenial(t, key, policy.InvalidAPIKey)
	s.expect(free, key, "GET /me", 401)
	s.expect(free, next, "GET /me", 200, 200, 200, 200, 200, 429)
	for range 15 {
		s.expect(pro, proKey, "GET /me", 200)
	}
	c.call(t, "PATCH", "customers/"+pro, object{"suspended": true}, nil)
	c.awaitDenial(t, proKey, policy.Suspended)
	s.expect(pro, proKey, export, 403)
}

func (c paidCluster) grantTrial(t *testing.T, tenant string) {
	c.call(t, "POST", "credits", object{"policy": "exports", "key": tenant, "amount": "2", "id": "trial"}, nil)
}

func checkBackendRoles(t *testing.T, c paidCluster, backend api.Customers, checkToken string) {
	const id = "../a b"
	ctx, key, charge := t.Context(), c.newKey(t, id), policy.Request{Policy: "exports"}
	actAs := func(caller api.Customers, want error) {
		_, charged := caller.Charge(ctx, id, charge)
		_, refunded := caller.Refund(ctx, id, charge)
		_, rotated := caller.RotateKey(ctx, policy.HashKey(key), time.Hour)
		_, erased := caller.Erase(ctx, id)
		for i, err := range []error{charged, refunded, rotated.Err, erased} {
			if !errors.Is(err, want) {
				t.Errorf("call %d: %v, want %v", i+1, err, want)
			}
		}
	}
	actAs(api.Customers{URLs: c.urls, Token: checkToken}, door.ErrForbidden)
	actAs(backend, nil)
	c.awaitDenial(t, key, policy.InvalidAPIKey)

	c.grantTrial(t, id)
	charge.Cost = 3
	if d, err := backend.Charge(ctx, id, charge); err != nil || d.Refusal != policy.OutOfCredits || d.Remaining != 2 {
		t.Errorf("a charge above the balance: %+v, %v", d, err)
	}
	for route, body := range map[string]any{
		"GET api-keys?tenant=": nil, "GET api-keys?user=": nil, "POST customers//erase": object{},
		"POST credits": object{"policy": "exports", "key": "", "amount": "5", "id": "payment"},
	} {
		method, path, _ := strings.Cut(route, " ")
		if status, text := sendJSON(t, method, c.urls[0]+"/v1/"+path, backend.Token, body); status != http.StatusBadRequest {
			t.Errorf("%s with an empty identifier: %d %s", route, status, text)
		}
	}
}
