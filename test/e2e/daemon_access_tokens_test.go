package e2e

import (
	"bytes"
	"io/fs"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/drossel-dev/drossel/bucket/policy"
	"github.com/drossel-dev/drossel/test/machine"
	"github.com/drossel-dev/drossel/transport/api"
)

// get asks with headers, and returns the status.
func get(t *testing.T, method, url string, header ...string) int {
	t.Helper()
	req, err := http.NewRequestWithContext(t.Context(), method, url, nil)
	if err != nil {
		t.Fatal(err)
	}
	for i := 0; i < len(header); i += 2 {
		req.Header.Set(header[i], header[i+1])
	}
	res, err := http.DefaultClient.Do(req)
	if err != nil {
		t.Fatal(err)
	}
	res.Body.Close()
	return res.StatusCode
}

// TestTokens: a cluster lets local callers in until there is a token; then each caller at a door off loopback needs his own, at every node, and that outlives
// all nodes.
func TestTokens(t *testing.T) {
	machine.Sweep(t)
	t.Parallel()
	secret, dir := file(t, "secret", strings.Repeat("s", 32)), t.TempDir()
	flags := func(name string) []string {
		return []string{"--name", name, "--secret-file", secret, "--data-dir", filepath.Join(dir, name), "--http", "0.0.0.0:0", "--grpc", "0.0.0.0:0",
			"--policy", file(t, "limits.yaml", policies)}
	}
	n1 := start(t, flags("n1")...)
	n2 := start(t, append(flags("n2"), "--join", n1.gossip)...)
	h1, h2 := offLoopback(n1.http), offLoopback(n2.http)
	run(t, "members", "--addr", h1).wants(t, 0)
	run(t, "token", "new", "shop", "--addr", h1).wants(t, 1, "the first access token must have the role admin")

	made := func(r result) string {
		t.Helper()
		r.wants(t, 0)
		return file(t, "token", "\ufeff"+r.stdout+"\r\n") // as an editor may save it
	}
	begun := run(t, "token", "new", "ops", "--role", "admin", "--addr", h1)
	begun.wants(t, 0, "this is the first token")
	admin := made(begun)
	run(t, "members", "--addr", h1).wants(t, 2, "this node requires an access token", "--token-file or DROSSEL_TOKEN")
	run(t, "members", "--addr", h2).wants(t, 2, "this node requires an access token")
	run(t, "members", "--addr", h2, "--token-file", admin).wants(t, 0)
	shop := made(run(t, "token", "new", "shop", "--policies", "a*", "--addr", h2, "--token-file", admin))
	run(t, "check", "api", "ann", "--addr", h1, "--token-file", shop).wants(t, 0, "allowed")
	run(t, "check", "llm", "ann", "--addr", h1, "--token-file", shop).wants(t, 2, "is not valid for policy")
	run(t, "policy", "withdraw", "--addr", h1, "--token-file", shop).wants(t, 2, "requires the role admin")
	far := made(run(t, "token", "new", "far", "--role", "read", "--from", "192.0.2.0/24", "--addr", h2, "--token-file", admin))
	run(t, "members", "--addr", h1, "--token-file", far).wants(t, 2, "is not valid from the address 127.0.0.1")

	text, err := os.ReadFile(shop)
	if err != nil {
		t.Fatal(err)
	}
	token := strings.TrimSpace(strings.TrimPrefix(string(text), "\ufeff"))
	for _, tt := range []struct {
		method, path string
		header       []string
		want         int
	}{
		{"GET", "/livez", nil, 200},
		{"GET", "/readyz", nil, 200},
		{"GET", "/metrics", nil, 401},
		{"GET", "/metrics", []string{"Authorization", "Bearer " + token}, 403},
		{"GET", "/metrics", []string{"X-Forwarded-For", "127.0.0.1"}, 401},
		{"GET", "/v1/auth/api", []string{"X-Forwarded-For", "192.0.2.1"}, 500},
	} {
		if got := get(t, tt.method, "http://"+h1+tt.path, tt.header...); got != tt.want {
			t.Errorf("%s %s with %.30q: %d, want %d", tt.method, tt.path, tt.header, got, tt.want)
		}
	}
	decided := func(token string) bool {
		c, err := api.Dial(api.ClientConfig{
			Endpoints: []string{offLoopback(n2.grpc)}, Deadline: 10 * time.Second, Fallback: api.FallbackError, Token: api.BearerToken{Text: token, PlainText: true},
		})
		if err != nil {
			t.Fatal(err)
		}
		defer c.Close()
		_, err = c.Check(t.Context(), policy.Request{Policy: "api", Key: "bob"})
		return err == nil
	}
	if !decided(token) || decided("drossel_wrong") {
		t.Error("gRPC does not go by tokens")
	}
	run(t, "token", "rm", "shop", "--addr", h1, "--token-file", admin).wants(t, 0, "revoked shop")
	if decided(token) {
		t.Error("a token counts at another node after it was revoked")
	}
	n1.terminate(t)
	n2.terminate(t)
	err = filepath.WalkDir(dir, func(name string, f fs.DirEntry, err error) error {
		if err != nil || f.IsDir() {
			return err
		}
		text, err := os.ReadFile(name)
		if bytes.Contains(text, []byte(token)) {
			t.Errorf("%s has the text of a token", name)
		}
		return err
	})
	if err != nil {
		t.Error(err)
	}
	n2 = start(t, flags("n2")...)
	h2 = offLoopback(n2.http)
	run(t, "members", "--addr", h2).wants(t, 2, "this node requires an access token")
	run(t, "token", "list", "--all", "--addr", h2, "--token-file", admin).wants(t, 0, "ops", "shop", "revoked")
	if n2.line("anybody who can reach this node can change the cluster's policies") != "" {
		t.Error("a node that asks for tokens says that it does not")
	}
}

// TestLostToken: who has lost the last token makes another one on the machine of a node, or with a token from a file.
func TestLostToken(t *testing.T) {
	machine.Heavy(t)
	t.Parallel()
	own := file(t, "own", run(t, "token", "generate").stdout)
	d := start(t, "--http", "0.0.0.0:0", "--insecure", "--admin-token-file", own)
	http := offLoopback(d.http)
	run(t, "token", "list", "--addr", http).wants(t, 2, "this node requires an access token")
	run(t, "token", "new", "shop", "--addr", http, "--token-file", own).wants(t, 0, "drossel_")
	run(t, "token", "new", "ops", "--role", "admin", "--addr", http, "--token-file", own).wants(t, 0, "drossel_")
	run(t, "token", "rm", "ops", "--addr", http, "--token-file", own).wants(t, 0)
	run(t, "members", "--addr", http, "--token-file", own).wants(t, 0)
	local := start(t)
	run(t, "token", "new", "ops", "--role", "admin", "--addr", local.http).wants(t, 0)
	run(t, "token", "rm", "ops", "--addr", local.http).wants(t, 1, "the last token with the role admin")
	run(t, "token", "rm", "ops", "--force", "--addr", local.http).wants(t, 0)
	run(t, "token", "new", "other", "--role", "admin", "--addr", local.http).wants(t, 0)
}

// TestAdminAddress: checks and all else have addresses of their own.
func TestAdminAddress(t *testing.T) {
	machine.Heavy(t)
	t.Parallel()
	d := start(t, "--http", "0.0.0.0:0", "--insecure", "--admin", "127.0.0.1:0", "--policy", file(t, "limits.yaml", policies))
	checks := offLoopback(d.http)
	run(t, "check", "api", "ann", "--addr", checks).wants(t, 0, "allowed")
	run(t, "check", "api", "ann", "--addr", d.admin).wants(t, 2, "use the address of --http or --grpc")
	run(t, "policy", "withdraw", "--addr", checks).wants(t, 2, "use the address of --admin")
	run(t, "members", "--addr", checks).wants(t, 2, "use the address of --admin")
	run(t, "members", "--addr", d.admin).wants(t, 0)
	for url, want := range map[string]int{checks + "/readyz": 200, d.admin + "/readyz": 200, checks + "/metrics": 403, d.admin + "/metrics": 200} {
		if got := get(t, "GET", "http://"+url); got != want {
			t.Errorf("%s: %d, want %d", url, got, want)
		}
	}
	if d.line("anybody who can reach this node can change the cluster's policies") != "" {
		t.Error("it warns though only programs on the machine may change anything")
	}
	run(t, "token", "new", "ops", "--role", "admin", "--addr", d.admin).wants(t, 0)
	run(t, "check", "api", "ann", "--addr", checks).wants(t, 2, "this node requires an access token")
}

// TestGatewayTokens: gateways show the token in their examples, and what their clients write in its place does not count. Without a token
// their clients get 500.
func TestGatewayTokens(t *testing.T) {
	machine.Heavy(t)
	d := start(t, append(patient, "--http", "0.0.0.0:0", "--insecure", "--policy", file(t, "limits.yaml", `
version: 1
policies: {all: {when: {route: "/pages/*"}, key: [ip, route], limits: [{rate: 1/h}]}}
`))...)
	node := offLoopback(d.http)
	admin := file(t, "admin", run(t, "token", "new", "ops", "--role", "admin", "--addr", node).stdout)
	token := strings.TrimSpace(run(t, "token", "new", "gateway", "--addr", node, "--token-file", admin).stdout)
	forged := http.Header{"X-Drossel-Token": {"drossel_wrong"}, "Authorization": {"Bearer drossel_wrong"}}
	eachGateway(t, func(t *testing.T, name string, g gateway) {
		for _, shown := range []string{token, ""} {
			t.Setenv("DROSSEL_TOKEN", shown)
			at := g.run(t, name, node, newBackend(t).addr, "100ms", "50s", "50ms", "50s", "timeout = 1000 --", "timeout = 55000 --",
				`X-Drossel-Token "";`, `X-Drossel-Token "`+shown+`";`, `drossel-token: {headers: {customRequestHeaders: {X-Drossel-Token: ""}}}`,
				`drossel-token: {headers: {customRequestHeaders: {X-Drossel-Token: "`+shown+`"}}}`)
			waitFor(t, name+" to have read its routes", func() bool {
				res, _ := request(t, "127.0.0.1", "GET", at+"/any", "", nil)
				return res.StatusCode == 200 || shown == "" && res.StatusCode == 500
			})
			path := at + "/pages/" + name
			first, _ := request(t, "127.0.0.1", "GET", path, "", forged)
			second, body := request(t, "127.0.0.1", "GET", path, "", forged)
			if first.StatusCode != 200 && shown != "" {
				t.Errorf("the first request: %d", first.StatusCode)
			}
			if shown == "" && second.StatusCode != 500 {
				t.Errorf("without a token: %d %s", second.StatusCode, body)
			} else if shown != "" {
				denied(t, "the second request", second, body)
			}
		}
	})
}

func TestTokenRateNamesItsScope(t *testing.T) {
	machine.Heavy(t)
	t.Parallel()
	d := startSwift(t, "--policy", file(t, "limits.yaml", policies))
	run(t, "token", "new", "ops", "--role", "admin", "--addr", d.http).wants(t, 0)
	run(t, "token", "new", "shop", "--role", "customers", "--rate", "1/h", "--addr", d.http).wants(t, 0, "does not limit")
}
