package e2e

import (
	"bufio"
	"crypto/tls"
	"crypto/x509"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"runtime"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/drossel-dev/drossel/bucket/policy"
	"github.com/drossel-dev/drossel/test/machine"
	"github.com/drossel-dev/drossel/test/provider"
)

// TestLLMProxyCluster follows API keys through three proxies: they are created, limited, revoked, and
// finally cannot be checked.
func TestLLMProxyCluster(t *testing.T) {
	machine.Heavy(t)
	t.Parallel()
	api := newGuardedProvider(t, new(provider.Provider))
	upstream := httptest.NewServer(api)
	t.Cleanup(upstream.Close)
	nodes := cluster(t, 3, proxyFlags(t, upstream.URL, file(t, "key", providerCredential+"\n"))...)
	status := func(d *daemon, key string) int {
		res, _ := chatThrough(t, d, key)
		return res.StatusCode
	}

	trial := newAPIKey(t, nodes[0], "--tenant", "acme", "--tier", "trial")
	if got := status(nodes[1], trial); got != http.StatusOK {
		t.Fatalf("the first call: status %d", got)
	}
	denied, body := chatThrough(t, nodes[2], trial)
	if denied.StatusCode != http.StatusTooManyRequests || api.requests.Load() != 1 {
		t.Fatalf("with the budget used up at another node: %s %s", denied.Status, body)
	}
	why := run(t, "why", denied.Header.Get("X-RateLimit-Denial"), "--addr", nodes[0].http)
	why.wants(t, 0, "acme had used up", "output_tokens")
	_, metrics := newWeb(t).get(t, nodes[2], "/metrics")
	for _, want := range []string{`drossel_llm_requests_total{outcome="limited",upstream="ai"} 1`, `{door="llm",verdict="denied"} 1`} {
		if !strings.Contains(metrics, want) {
			t.Errorf("the metrics lack %s", want)
		}
	}
	noSecrets(t, why.stdout+metrics+body)

	run(t, "api-key", "rm", policy.HashKey(trial).String(), "--addr", nodes[0].http).wants(t, 0, "revoked")
	for _, d := range nodes {
		waitFor(t, d.name+" to refuse the revoked key", func() bool { return status(d, trial) == http.StatusUnauthorized })
	}

	key := newAPIKey(t, nodes[0], "--tenant", "globex")
	for _, d := range nodes {
		if got := status(d, key); got != http.StatusOK {
			t.Errorf("a new key at %s: status %d", d.name, got)
		}
	}
	nodes[1].kill(t)
	nodes[2].kill(t)
	models := func() int { // needs no limit, so only authentication can refuse it
		res, _ := request(t, "127.0.0.1", "GET", "http://"+nodes[0].llm+"/ai/v1/models", "", http.Header{"X-Api-Key": {key}})
		return res.StatusCode
	}
	waitFor(t, "a node without a quorum to refuse a key that it has accepted", func() bool {
		return models() == http.StatusServiceUnavailable
	})
	before := api.requests.Load()
	if got := status(nodes[0], key); got != http.StatusServiceUnavailable || api.requests.Load() != before {
		t.Errorf("a call with a key that cannot be checked: status %d", got)
	}
	for _, d := range nodes {
		noSecrets(t, d.stderr.String()+d.stdout.String())
	}
}

// TestLLMProxyLifecycle uses TLS on both sides, rotates the credential, and sends SIGTERM during a stream.
func TestLLMProxyLifecycle(t *testing.T) {
	if runtime.GOOS != "linux" {
		machine.Lacks(t, "SSL_CERT_FILE", "run on Linux")
	}
	t.Parallel()
	by, resume := newIssuer(t), make(chan struct{})
	api := newGuardedProvider(t, &provider.Provider{Pause: pauseUntil(resume)})
	pair := []byte(by.pair(t, "provider"))
	certificate, err := tls.X509KeyPair(pair, pair)
	if err != nil {
		t.Fatal(err)
	}
	upstream := httptest.NewUnstartedServer(api)
	upstream.TLS, upstream.EnableHTTP2 = &tls.Config{Certificates: []tls.Certificate{certificate}}, true
	upstream.StartTLS()
	t.Cleanup(upstream.Close)

	var spans spanCollector
	ca, credential, usage := file(t, "ca.pem", string(by.pem)), file(t, "key", providerCredential), t.TempDir()
	d := command{env: append(spans.listen(t, "http"), "SSL_CERT_FILE="+ca)}.start(t, proxyFlags(t, upstream.URL, credential,
		"--tls-cert", file(t, "node.pem", by.pair(t, "node")), "--usage-dir", usage, "--drain-timeout", "1ms")...)
	key := newAPIKey(t, d, "--tenant", "acme", "--tls-ca", ca)
	roots := x509.NewCertPool()
	roots.AddCert(by.cert)
	client := &http.Client{Transport: &http.Transport{TLSClientConfig: &tls.Config{RootCAs: roots}, DisableKeepAlives: true}}
	send := func(method, url, body string) *http.Response {
		t.Helper()
		req, _ := http.NewRequestWithContext(t.Context(), method, url, strings.NewReader(body))
		req.Header = http.Header{"X-Api-Key": {key}, "Traceparent": {traceParent}}
		res, err := client.Do(req)
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { res.Body.Close() })
		return res
	}
	chat := "https://" + d.llm + "/ai/v1/chat/completions"

	api.credential.Store(providerCredential + "-2")
	if res := send("POST", chat, chatRequest("m", false)); res.StatusCode != http.StatusBadGateway {
		t.Errorf("with an outdated credential: %s", res.Status)
	}
	d.logged(t, "rejects the credential", "upstream=ai")
	if err := os.WriteFile(credential, []byte(providerCredential+"-2\r\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	d.logged(t, "reloaded changed files")

	stream := bufio.NewReader(send("POST", chat, chatRequest("slow", true)).Body)
	if first, err := stream.ReadString('\n'); err != nil || !strings.HasPrefix(first, "data: ") {
		t.Fatalf("the stream starts with %q, %v", first, err)
	}
	d.signal(t, syscall.SIGTERM)
	waitFor(t, "the proxy's port to close", func() bool {
		c, err := net.Dial("tcp", d.llm)
		if err == nil {
			c.Close()
		}
		return err != nil
	})
	if res := send("GET", "https://"+d.http+"/readyz", ""); res.StatusCode != http.StatusServiceUnavailable {
		t.Errorf("/readyz while the proxy drains: %s", res.Status)
	}
	close(resume)
	if rest, err := io.ReadAll(stream); err != nil || strings.Count(string(rest), `"content":"w`) != 20 || !strings.Contains(string(rest), "[DONE]") {
		t.Errorf("after SIGTERM the stream continues with %s, %v", rest, err)
	}
	waitFor(t, "the daemon to end", d.hasEnded)
	verified(t, d, usage).wants(t, 0, `"unit":"input_tokens","value":"3"`, `"unit":"output_tokens","value":"20"`)
	if !slices.ContainsFunc(slices.Collect(strings.Lines(spans.spans.String())), func(span string) bool {
		return strings.HasPrefix(span, "drossel.settle "+callerTrace) && strings.Contains(span, "=llm")
	}) {
		t.Errorf("no settlement in the customer's trace:\n%s", spans.spans.String())
	}
	noSecrets(t, d.stderr.String()+spans.whole.String())
}
