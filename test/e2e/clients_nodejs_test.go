package e2e

import (
	"encoding/pem"
	"io"
	"log"
	"maps"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/drossel-dev/drossel/test/machine"
)

func TestNodeClient(t *testing.T) {
	machine.Heavy(t)
	t.Parallel()
	dir := nodeClient(t)
	t.Run("unit tests", func(t *testing.T) {
		t.Parallel()
		runNodeTool(t, dir, "npm", "test")
	})
	t.Run("cases", func(t *testing.T) {
		t.Parallel()
		c, d := newClientCluster(t, 3), startDriver(t, nodeTool(t, dir, "node", "test/driver.js"))
		c.lean = newLineCounter(t, c.nodes)
		for _, framework := range []string{"express", "fastify", "hono", "fetch", "nestjs"} {
			c.runMiddlewareCases(t, d, framework)
		}
		t.Run("batch", func(t *testing.T) { // "api" admits 3, "quick" has a queue, and "apj" does not exist
			d(t, c.newClient())
			policies := strings.Fields("api quick api apj api quick api api")
			got := d(t, object{"op": "burst", "policies": policies, "key": "batch"})
			if want := (object{"200": 5.0, "429": 2.0, "500": 1.0, "errors": 1.0}); !maps.Equal(got, want) {
				t.Errorf("got %v, want %v", got, want)
			}
		})
		onEdge := startDriver(t, nodeTool(t, dir, "node", "-C", "edge-light", "test/driver.js"))
		c.runClientCases(t, map[string]driver{"sockets": d, "edge": onEdge})
	})
	t.Run("TLS", func(t *testing.T) {
		server := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
			io.WriteString(w, `{"allowed": true}`)
		}))
		server.Config.ErrorLog = log.New(io.Discard, "", 0)
		server.StartTLS()
		defer server.Close()
		ca := pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: server.Certificate().Raw})
		d := startDriver(t, nodeTool(t, dir, "node", "test/driver.js"))
		for trusted, tls := range map[bool]object{true: {"ca": string(ca)}, false: {}} {
			d(t, object{"op": "new", "urls": server.URL, "timeout": 30, "fail_closed": true, "tls": tls})
			if got := d(t, object{"op": "check"}); got["allowed"] != trusted {
				t.Errorf("certificate trusted: %v, got %v", trusted, got)
			}
		}
	})
}

// TestNodeQuickStart installs the package into an empty project, and follows the quick start there.
func TestNodeQuickStart(t *testing.T) {
	machine.Heavy(t)
	t.Parallel()
	const page = "cmd/drossel/docs/start/node.md"
	home := t.TempDir()
	project, clone := filepath.Join(home, "empty"), filepath.Join(home, "drossel", nodeClientDir)
	install := blocksOf(t, "sh", page)[0].text
	start := readQuickStart(t, filepath.Base(page))
	start.commands = strings.Replace(start.commands, install, "", 1)
	// On a busy machine, the client must not fail open.
	start.commands = strings.Replace(start.commands, `:7080"]`, `:7080"], timeoutMs: 30_000`, 1)

	// The installation needs the registry, so it runs outside the network namespace.
	copyNodeClient := `mkdir -p "$1" "$2"; tar -C "$0" --exclude node_modules -c . | tar -C "$1" -x`
	runNodeTool(t, home, "bash", "-ec", copyNodeClient, nodeClient(t), clone, project)
	if !*long { // the copy is built already
		install = strings.Replace(install, "npm ci && npm pack", "npm pack --ignore-scripts", 1)
	}
	runNodeTool(t, project, "bash", "-ec", install)

	if line, ok := firstMissing(start.follow(t, "cp -a '"+project+"'/. .\n"), start.output); ok {
		t.Errorf("the commands do not print %q", line)
	}
}

func TestNodeClientInNext(t *testing.T) {
	takesLong(t)
	checkNextSharesLocalClient(t, checkNextApp(t, installNodeProject(t, "next")))
}

// checkNextApp limits a route handler in each runtime of Next.js, and one behind its proxy. It returns the app's URL.
func checkNextApp(t *testing.T, dir string) string {
	c := newClientCluster(t, 3)
	t.Setenv("LIMITER_URL", "http://"+c.nodes[0].http)
	const next = "node_modules/next/dist/bin/next"
	runNodeTool(t, dir, "node", next, "build")
	url := startNodeApp(t, nodeTool(t, dir, "node", next, "start", "--hostname", "127.0.0.1", "--port", "0"))
	for _, path := range []string{"/route", "/edge", "/behind"} {
		for i, remaining := range []string{"2", "1", "0", "0"} {
			res, body, err := getApp(t.Context(), url+path, map[string]string{"X-User": path})
			if err != nil {
				t.Fatal(err)
			}
			if res.Header.Get("X-RateLimit-Remaining") != remaining || (i < 3) != (body == "ok") ||
				(i == 3) != (res.StatusCode == http.StatusTooManyRequests) {
				t.Errorf("%s, request %d: status %d, %v, %q", path, i+1, res.StatusCode, res.Header, body)
			}
		}
	}
	return url
}

// checkNextSharesLocalClient verifies the manual's recipe: route handlers, pages and the proxy count together.
func checkNextSharesLocalClient(t *testing.T, url string) {
	source, err := os.ReadFile(filepath.Join(nodeClient(t), "test/next/local.js"))
	if err != nil {
		t.Fatal(err)
	}
	if recipe := nodeRecipe(t, "globalThis"); !strings.Contains(string(source), recipe) {
		t.Errorf("test/next/local.js lacks the recipe %q", recipe)
	}
	for i, step := range []struct {
		path   string
		status int
		body   string
	}{
		{"route", http.StatusOK, "ok"},
		{"proxy", http.StatusOK, "ok"},
		{"page", http.StatusOK, "remaining: 1"},
		{"route", http.StatusOK, "ok"},
		{"proxy", http.StatusTooManyRequests, ""},
		{"reset", http.StatusOK, "ok"},
		{"proxy", http.StatusOK, "ok"},
	} {
		res, body, err := getApp(t.Context(), url+"/local/"+step.path, map[string]string{"X-User": "ann"})
		if err != nil {
			t.Fatal(err)
		}
		if res.StatusCode != step.status || !strings.Contains(body, step.body) {
			t.Errorf("request %d: status %d and %.200q, want %v", i+1, res.StatusCode, body, step)
		}
	}
	for _, path := range []string{"route", "proxy"} {
		if status := statusOf(t, url+"/local/"+path, nil); status != http.StatusBadRequest {
			t.Errorf("%s without a key: status %d, want 400", path, status)
		}
	}
}

// TestNodeClientInWorkerd verifies that a refused connection does not fail open while another node is healthy.
func TestNodeClientInWorkerd(t *testing.T) {
	takesLong(t)
	dir := installNodeProject(t, "workerd")
	runNodeTool(t, dir, "node_modules/.bin/esbuild", "worker.js", "--bundle", "--format=esm", "--conditions=workerd",
		"--outfile=bundle.js")
	policies := file(t, "limits.yaml", "{version: 1, policies: {}}")
	stopped := startSwift(t, "--policy", policies)
	healthy := startSwift(t, append(patient, "--policy", policies)...)
	stopped.kill(t)
	t.Setenv("LIMITER_URLS", "http://"+stopped.http+",http://"+healthy.http)
	// The package's own launcher would leave workerd running when it is killed. --control-fd reports the port.
	url := startNodeApp(t, nodeTool(t, dir, "bash", "-c", `exec "$(node -p 'require("workerd").default')" serve config.capnp \
		--socket-addr http=127.0.0.1:0 --control-fd 3 3> >(while read -r; do echo "http://127.0.0.1:${REPLY##*:}"; done)`))
	for i := range 20 {
		want := http.StatusOK
		if i >= 10 {
			want = http.StatusTooManyRequests
		}
		if status := statusOf(t, url, nil); status != want {
			t.Errorf("request %d: status %d, want %d", i+1, status, want)
		}
	}
}

// TestNodeBackend covers Admin, API keys and rates in code.
func TestNodeBackend(t *testing.T) {
	machine.Heavy(t)
	t.Parallel()
	nodeTestAtDaemon(t, nodeClient(t), "node", "test/daemon/backend.test.js")
	nodeTestAtDaemon(t, nodeClient(t), "node", "test/daemon/rates.test.js")
}

// TestNodeClientInNest compiles a NestJS application to CommonJS, and tests it with Jest.
func TestNodeClientInNest(t *testing.T) {
	takesLong(t)
	nodeTestAtDaemon(t, installNodeProject(t, "nest"), "npm", "test")
}
