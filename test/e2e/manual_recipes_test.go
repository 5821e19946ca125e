package e2e

import (
	"crypto/hmac"
	"crypto/sha256"
	"encoding/base64"
	"fmt"
	"maps"
	"net/http"
	"net/http/httptest"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"go.yaml.in/yaml/v3"

	"github.com/drossel-dev/drossel/test/machine"
)

const (
	recipesDir = "cmd/drossel/docs/recipes"
	jwtRecipe  = "How do I limit users with JWTs behind Envoy?"
)

// recipes returns the text of each recipe by its question.
func recipes(t *testing.T) map[string]string {
	t.Helper()
	all := make(map[string]string)
	pages, _ := filepath.Glob(filepath.Join(repo(t), recipesDir, "*.md")) // the pattern is valid
	for _, page := range pages {
		for _, section := range strings.Split(readConfig(t, page), "\n## ")[1:] {
			question, text, _ := strings.Cut(section, "\n")
			all[question] = text
		}
	}
	if len(all) == 0 {
		t.Fatal("there are no recipes")
	}
	return all
}

var (
	recipePolicies = regexp.MustCompile("(?ms)^```yaml\n(version: 1\n.*?)^```")
	envoyFragment  = regexp.MustCompile("(?ms)^```yaml\n(- .*?)^```")
)

// TestRecipePolicies checks that the policies of each recipe decide as it says.
func TestRecipePolicies(t *testing.T) {
	t.Parallel()
	var steps map[string][]any
	if err := yaml.Unmarshal([]byte(readConfig(t, "testdata/recipes.yaml")), &steps); err != nil {
		t.Fatal(err)
	}
	for question, text := range recipes(t) {
		policies := recipePolicies.FindStringSubmatch(text)
		if policies == nil {
			continue
		}
		if steps[question] == nil {
			if !strings.Contains(text, "```sh") { // TestRecipeCommands runs those
				t.Errorf("testdata/recipes.yaml has no steps for %q", question)
			}
			continue
		}
		cases, err := yaml.Marshal(object{
			"policies": file(t, "limits.yaml", policies[1]),
			"start":    "2030-01-15T12:00:00Z",
			"cases":    []object{{"name": question, "steps": steps[question]}},
		})
		if err != nil {
			t.Fatal(err)
		}
		delete(steps, question)
		t.Run(question, func(t *testing.T) {
			run(t, "policy", "test", file(t, "cases.yaml", string(cases))).wants(t, 0, " 0 failed")
		})
	}
	if len(steps) > 0 {
		t.Errorf("the page has no policies for %q", slices.Sorted(maps.Keys(steps)))
	}
}

// TestRecipeCommands runs the commands of each recipe, which must print what it shows.
func TestRecipeCommands(t *testing.T) {
	machine.Heavy(t)
	t.Parallel()
	for question, text := range recipes(t) {
		if !strings.Contains(text, "```sh") {
			continue
		}
		t.Run(question, func(t *testing.T) {
			t.Parallel()
			recipe := parseQuickStart(t, envoyFragment.ReplaceAllString(text, ""))
			setup := "export DROSSEL_LLM_SHUTDOWN_DELAY=0s; ROUTER_KEY=" + providerCredential + "\n"
			if line, ok := firstMissing(recipe.follow(t, setup), recipe.output); ok {
				t.Errorf("the page shows %q, which the commands do not print there", line)
			}
		})
	}
}

// TestRecipeEnvoyJWT adds the recipe's filter and actions to the shipped configuration of Envoy.
func TestRecipeEnvoyJWT(t *testing.T) {
	machine.Heavy(t)
	t.Parallel()
	const secret = "a signing key of at least 32 bytes"
	encode := base64.RawURLEncoding.EncodeToString
	bearer := func(key, claims string) http.Header {
		if !strings.Contains(claims, `"aud"`) {
			claims += `, "aud": "https://api.example.com"`
		}
		token := encode([]byte(`{"alg": "HS256"}`)) + "." + encode([]byte(`{"iss": "https://login.example.com", `+claims+`}`))
		mac := hmac.New(sha256.New, []byte(key))
		mac.Write([]byte(token))
		return http.Header{"Authorization": {"Bearer " + token + "." + encode(mac.Sum(nil))}}
	}
	keys := file(t, "jwks.json", fmt.Sprintf(`{"keys": [{"kty": "oct", "alg": "HS256", "k": %q}]}`, encode([]byte(secret))))

	text := recipes(t)[jwtRecipe]
	fragments := envoyFragment.FindAllStringSubmatch(strings.Replace(text, "jwks.json", keys, 1), -1)
	if len(fragments) != 2 {
		t.Fatalf("%d fragments for Envoy, want a filter and actions", len(fragments))
	}
	insert := func(fragment string, indent int, before string) []string {
		return []string{before, strings.ReplaceAll(fragment, "\n", "\n"+strings.Repeat(" ", indent)) + before}
	}
	edits := slices.Concat(
		insert(fragments[0][1], 10, "- name: envoy.filters.http.ratelimit"),
		insert(fragments[1][1], 20, "- &ip {remote_address"),
	)
	service := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		fmt.Fprint(w, r.Header.Get("Authorization"))
	}))
	t.Cleanup(service.Close)
	d := startSwift(t, "--policy", file(t, "limits.yaml", recipePolicies.FindStringSubmatch(text)[1]))
	url := runEnvoy(t, "envoy", service.Listener.Addr().String(), []string{d.grpc}, edits...)

	for _, tt := range []struct {
		name, claims string
		want         int
	}{
		{"a free user", `"sub": "ann"`, 2},
		{"their refreshed token", `"sub": "ann", "jti": "2"`, 0},
		{"another user", `"sub": "eve", "plan": "free"`, 2},
		{"a paying user", `"sub": "bob", "plan": "pro"`, 3},
		{"no subject", `"jti": "3"`, 2},
	} {
		if got := countAdmitted(t, 3, "127.0.0.1", url, bearer(secret, tt.claims)); got != tt.want {
			t.Errorf("%s: %d of 3 requests are admitted, want %d", tt.name, got, tt.want)
		}
	}
	res, _ := request(t, "127.0.0.1", "GET", url, "", bearer("another key", `"sub": "joe"`))
	if res.StatusCode != http.StatusUnauthorized {
		t.Errorf("a wrong signature gets %d, want 401", res.StatusCode)
	}
	joe := bearer(secret, `"sub": "joe"`)
	wantAnswer(t, "the service gets the token", url, joe, 200, joe.Get("Authorization"))
	wantAnswer(t, "another application", url, bearer(secret, `"sub": "joe", "aud": "other"`), 403, "")
	wantAnswer(t, "an expired token", url, bearer(secret, `"sub": "joe", "exp": 1`), 401, "")
	if got := countAdmitted(t, 3, "127.0.0.2", url, nil); got != 2 {
		t.Errorf("%d of a visitor's 3 requests are admitted, want 2", got)
	}
	preflight := http.Header{"Origin": {"https://example.com"}, "Access-Control-Request-Method": {"GET"}}
	if res, _ := request(t, "127.0.0.3", "OPTIONS", url, "", preflight); res.StatusCode != http.StatusOK {
		t.Errorf("a preflight request gets %d, want 200", res.StatusCode)
	}

	edits[1] = strings.Replace(edits[1], "allow_missing", "allow_missing_or_failed", 1)
	url = runEnvoy(t, "envoy", service.Listener.Addr().String(), []string{d.grpc}, edits...)
	if got := countAdmitted(t, 3, "127.0.0.4", url, bearer(secret, `"sub": "bob", "plan": "pro", "exp": 1`)); got != 2 {
		t.Errorf("with allow_missing_or_failed, %d of 3 requests with an expired token are admitted, want 2", got)
	}
}

// TestRecipeEnvoyResponse adds the recipe's response to the shipped configuration of Envoy.
func TestRecipeEnvoyResponse(t *testing.T) {
	machine.Heavy(t)
	t.Parallel()
	_, fragment, _ := strings.Cut(recipes(t)["How do I change the 429 response?"], "```yaml\n")
	fragment, _, _ = strings.Cut(fragment, "```")
	fragment = strings.ReplaceAll(fragment, "\n", "\n"+strings.Repeat(" ", 10))
	service := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {}))
	t.Cleanup(service.Close)
	const policies = "{version: 1, policies: {web: {key: [ip], limits: {requests: 1/d}}}}"
	d := startSwift(t, "--policy", file(t, "limits.yaml", policies))
	const filters = "http_filters:"
	url := runEnvoy(t, "envoy", service.Listener.Addr().String(), []string{d.grpc}, filters, fragment+filters)

	if res, _ := request(t, "127.0.0.1", "GET", url, "", nil); res.StatusCode != http.StatusOK {
		t.Fatalf("the first request gets %d, want 200", res.StatusCode)
	}
	res, body := request(t, "127.0.0.1", "GET", url, "", nil)
	if res.StatusCode != http.StatusServiceUnavailable || strings.TrimSpace(body) != `{"error":"slow down"}` {
		t.Errorf("the second request gets %d and %q, want the recipe's response", res.StatusCode, body)
	}
	if res.Header.Get("Retry-After") == "" {
		t.Error("the response lacks Retry-After")
	}
}

// TestRecipeGatewayAttribute adds the recipe's lines to the shipped configurations of nginx and Envoy.
func TestRecipeGatewayAttribute(t *testing.T) {
	machine.Heavy(t)
	t.Parallel()
	text := recipes(t)["How do I limit by a header, a query parameter or a cookie at a gateway?"]
	// These rates do not refill during the test.
	policies := strings.NewReplacer("100/min", "2/d", "50/min", "1/d").Replace(recipePolicies.FindStringSubmatch(text)[1])
	_, directives, _ := strings.Cut(text, "```nginx\n")
	lines := strings.SplitAfter(directives, "\n")
	actions := strings.ReplaceAll(envoyFragment.FindStringSubmatch(text)[1], "\n", "\n"+strings.Repeat(" ", 20))

	// Only Envoy takes an empty parameter or the client's header as a project.
	for name, onlyEnvoy := range map[string]int{"nginx": 0, "envoy": 2} {
		t.Run(name, func(t *testing.T) {
			machine.Program(t, name)
			service := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {}))
			t.Cleanup(service.Close)
			backend := service.Listener.Addr().String()
			d := startSwift(t, "--policy", file(t, "limits.yaml", policies), "--auth-attribute", "project=X-Project")
			var url string
			if name == "envoy" {
				url = runEnvoy(t, name, backend, []string{d.grpc}, "- &ip {", actions+"- &ip {")
			} else {
				const site, check = "location / {\n", "location = /.drossel {\n"
				url = gateways[name].run(t, name, d.http, backend,
					site, site+lines[0], check, check+lines[1], "300ms", "50s", "50ms", "50s")
			}
			for _, tt := range []struct {
				path   string
				header http.Header
				want   int
			}{
				{"/?project=a", nil, 2},
				{"/?page=2&project=a", nil, 0},
				{"/?project=b", nil, 2},
				{"/", nil, 1},
				{"/?project=", nil, onlyEnvoy},
				{"/", http.Header{"X-Project": {"c"}}, onlyEnvoy},
			} {
				if got := countAdmitted(t, 3, "127.0.0.1", url+tt.path, tt.header); got != tt.want {
					t.Errorf("%s %v: %d of 3 requests are admitted, want %d", tt.path, tt.header, got, tt.want)
				}
			}
		})
	}
}

// recipeApps are services around the recipes' code, which replaces RECIPES. Their routes under /call
// call the functions of the recipes for one user.
var recipeApps = map[string]string{
	"go": `package main

import (
	"context"
	"encoding/json"
	"fmt"
	"log"
	"math"
	"net"
	"net/http"
	"os"
	"strings"
	"time"

	"github.com/drossel-dev/drossel/node/limit"
	"github.com/drossel-dev/drossel/transport/middleware"
)

func main() {
	limiter, _ := limit.New(limit.Config{Cluster: limit.Cluster{
		Label: os.Getenv("LABEL"), Gossip: os.Getenv("GOSSIP"), Join: strings.Fields(os.Getenv("JOIN")), Deadline: time.Minute,
	}})
	mux, handler := http.NewServeMux(), http.HandlerFunc(func(http.ResponseWriter, *http.Request) {})
	isAdmin := func(r *http.Request) bool { return r.FormValue("admin") != "" }
	userOf := func(*http.Request) string { return "ann" }
RECIPES
	mux.HandleFunc("/call/send", func(w http.ResponseWriter, r *http.Request) { ok, _ := maySend(r.Context(), "ann"); fmt.Fprint(w, ok) })
	mux.HandleFunc("/call/left", func(w http.ResponseWriter, r *http.Request) { n, _ := remaining(r.Context(), "ann"); fmt.Fprint(w, n) })
	mux.HandleFunc("/call/forgive", func(_ http.ResponseWriter, r *http.Request) { forgive(r.Context(), "ann") })
	mux.HandleFunc("/plain", func(w http.ResponseWriter, r *http.Request) {
		if ok, _ := admit(r.Context(), "bob", w.Header().Set); !ok {
			w.WriteHeader(429)
		}
	})
	listener, _ := net.Listen("tcp", "127.0.0.1:0")
	fmt.Printf("http://%s\n", listener.Addr())
	http.Serve(listener, mux)
}
`,
	"js": `import { Drossel } from "drossel";
import { limit } from "drossel/express";
import express from "express";

const drossel = new Drossel(process.env.DAEMON ? { urls: [process.env.DAEMON], timeoutMs: 60_000 } : { local: true });
const app = express();
const handler = (request, response) => response.end();
const isAdmin = (request) => "admin" in request.query;
const userOf = () => "ann";
RECIPES
app.get("/plain", async (request, response) => (await admit("bob", response)) && response.end());
const calls = { send: maySend, left: remaining, forgive };
app.get("/call/:name", async (request, response) => response.json(await calls[request.params.name]("ann")));
const server = app.listen(0, "127.0.0.1", () => console.log("http://127.0.0.1:" + server.address().port));
`,
	"python": `import os, sys, uvicorn
from drossel import AsyncDrossel
from drossel.fastapi import limit
from fastapi import APIRouter, Depends, FastAPI
from fastapi.responses import JSONResponse, Response

drossel = AsyncDrossel([os.environ["DAEMON"]], timeout=60) if "DAEMON" in os.environ else AsyncDrossel(local=True)
app = FastAPI()
is_admin = lambda request: "admin" in request.query_params
user_of = lambda: "ann"
RECIPES
@app.get("/plain")
async def plain():
    return await refusal("bob")

@app.get("/call/{name}")
async def call(name: str):
    return await {"send": may_send, "left": remaining, "forgive": forgive}[name]("ann")

sys.stderr = sys.stdout  # it logs its URL
uvicorn.run(app, port=0)
`,
}

// TestRecipeCode sends the same requests to the recipes' code in each language: to one instance
// alone, and in turn to several that share their counts.
func TestRecipeCode(t *testing.T) {
	machine.Heavy(t)
	t.Parallel()
	var pinned frameworks
	for language, command := range map[string]func(t *testing.T, program string) *exec.Cmd{
		"go": func(t *testing.T, program string) *exec.Cmd {
			return exec.CommandContext(t.Context(), program)
		},
		"js": func(t *testing.T, program string) *exec.Cmd {
			return pinned.node(t, "--input-type=module", "-e", program)
		},
		"python": func(t *testing.T, program string) *exec.Cmd { return pinned.python(t, "-c", program) },
	} {
		t.Run(language, func(t *testing.T) {
			t.Parallel()
			var code strings.Builder
			for _, b := range blocksOf(t, language, recipesDir+"/in-code.md") {
				code.WriteString(b.text)
			}
			program := strings.Replace(recipeApps[language], "RECIPES", code.String(), 1)
			if language == "go" {
				program = compile(t, program)
			}
			start := func(env ...string) string {
				cmd := command(t, program)
				cmd.Env = append(cmd.Environ(), env...)
				return startNodeApp(t, cmd)
			}
			tryRecipeApp(t, start())

			var urls []string
			if language == "go" {
				seed := freeAddress(t)
				for _, gossip := range []string{seed, freeAddress(t), freeAddress(t)} {
					urls = append(urls, start("LABEL="+t.Name(), "GOSSIP="+gossip, "JOIN="+seed))
				}
			} else {
				d := startSwift(t, append(patient, "--policy", file(t, "limits.yaml", "{version: 1, policies: {}}"))...)
				for range 2 {
					urls = append(urls, start("DAEMON=http://"+d.http))
				}
			}
			tryRecipeApp(t, urls...)
		})
	}
}

func tryRecipeApp(t *testing.T, urls ...string) {
	for i, step := range []struct {
		path, email string // a request with an email is a POST
		status      int
		body        string
	}{
		{"/reports/daily", "", 200, ""},
		{"/reports/weekly", "", 200, ""},
		{"/reports/daily", "", 429, ""},

		{"/search", "", 200, ""},
		{"/search", "", 200, ""},
		{"/search", "", 429, "slow down"},

		{"/recover?", "ann@example.com", 200, ""},
		{"/recover?", "Ann@example.com", 200, ""},
		{"/recover?", "ANN@example.com", 429, ""},
		{"/recover?", "bob@example.com", 200, ""},
		{"/recover?admin=1&", "ann@example.com", 200, ""},

		{"/call/send", "", 200, "true"},
		{"/call/left", "", 200, "2"},
		{"/my/usage", "", 200, `"used":1,`},
		{"/my/usage", "", 200, `"remaining":2,`},
		{"/call/send", "", 200, "true"},
		{"/call/send", "", 200, "true"},
		{"/call/send", "", 200, "false"},
		{"/call/forgive", "", 200, ""},
		{"/call/left", "", 200, "3"},

		{"/plain", "", 200, ""},
		{"/plain", "", 200, ""},
		{"/plain", "", 200, ""},
		{"/plain", "", 429, ""},
	} {
		method, path, content := "GET", step.path, ""
		if step.email != "" { // Go reads a form, and the others JSON
			method, path, content = "POST", path+"email="+step.email, fmt.Sprintf(`{"email": %q}`, step.email)
		}
		res, body := request(t, "127.0.0.1", method, urls[i%len(urls)]+path, content, http.Header{"Content-Type": {"application/json"}})
		if res.StatusCode != step.status || !strings.Contains(body, step.body) {
			t.Errorf("step %d, %s: %d %s, want %d %s", i+1, path, res.StatusCode, body, step.status, step.body)
		}
		if res.StatusCode == http.StatusTooManyRequests && res.Header.Get("Retry-After") == "" {
			t.Errorf("step %d, %s: no Retry-After", i+1, path)
		}
	}
	res, body := request(t, "127.0.0.1", "POST", urls[0]+"/recover", "{}", http.Header{"Content-Type": {"application/json"}})
	if res.StatusCode != http.StatusBadRequest {
		t.Errorf("without a key: %d %s, want 400", res.StatusCode, body)
	}
}
