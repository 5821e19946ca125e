package llmproxy

import (
	"bufio"
	"io"
	"net/http"
	"net/http/httptest"
	"net/url"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/drossel-dev/drossel/transport/headers"

	"github.com/drossel-dev/drossel/cmd/internal/storedid"
)

// bystander starts a second mock server, which fails the test if it gets a request.
func bystander(t *testing.T) (addr string) {
	s := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		t.Errorf("another host got %s %s", r.Method, r.URL)
	}))
	t.Cleanup(s.Close)
	return s.Listener.Addr().String()
}

func TestPrefixSelectsUpstream(t *testing.T) {
	var seen atomic.Value
	second := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		seen.Store(r.RequestURI + " " + r.Header.Get("Authorization"))
		io.WriteString(w, chatAnswer)
	}))
	defer second.Close()
	r := newRig(t, tenantLimits, func(c *Config) {
		u, err := NewUpstream("ai-2", second.URL+"/openai/v1/")
		if err != nil {
			t.Fatal(err)
		}
		c.Upstreams = append(c.Upstreams, u)
	})
	res := r.send("POST /ai-2/chat/completions?api-version=1", asAnn)
	if res.StatusCode != 200 || res.forwarded != nil || seen.Load() != "/openai/v1/chat/completions?api-version=1 " {
		t.Errorf("status %d; the upstream without a credential saw %q", res.StatusCode, seen.Load())
	}
	if body := r.expect(404, "POST /v1/chat/completions", asAnn).body; !strings.Contains(body, "/ai, /ai-2") {
		t.Errorf("the error does not list the prefixes: %s", body)
	}
	r.expect(404, "POST /aix/v1/chat/completions", asAnn)
}

func TestCredentialStaysWithItsHost(t *testing.T) {
	r, other := newRig(t, tenantLimits), bystander(t)
	r.must(Allow(r.cfg.Upstreams, "/ai"))
	r.expect(400, "POST http://"+other+chatPath, asAnn)
	r.expect(404, "CONNECT "+other, asAnn)
	r.expect(404, "GET //"+other+chatPath, asAnn)
	r.expect(400, "GET /ai//"+other+"/v1/models", asAnn)
	r.expect(404, "GET /ai@"+other+"/v1/models", asAnn)
	r.expect(403, "TRACE /ai/v1/models", asAnn)
	r.expect(200, "GET /ai/@"+other+"/v1/models", asAnn)
	res := r.expect(200, "POST "+chatPath, asAnn, "Host: "+other, "X-Forwarded-Host: "+other, "Forwarded: host="+other,
		"X-Original-Url: http://"+other, "X-Target-Url: http://"+other)
	if res.forwarded.Host != r.providerAddr || strings.Contains(res.dump, other) {
		t.Errorf("the provider got\n%s", res.dump)
	}
	for _, status := range []int{301, 302, 303, 307, 308} {
		r.setAnswer(func(w http.ResponseWriter, req *http.Request) { http.Redirect(w, req, "http://"+other+"/v1", status) })
		if res := r.send("POST "+chatPath, asAnn); res.StatusCode != 502 || strings.Contains(res.wire, other) {
			t.Errorf("after a %d the customer got\n%s", status, res.wire)
		}
	}
}

func TestWebPageIsNoAnswer(t *testing.T) {
	r := newRig(t, tenantLimits)
	for body, want := range map[string]int{"<html>Sign in</html>": 502, `{"choices":[]}`: 200} {
		r.setAnswer(func(w http.ResponseWriter, _ *http.Request) {
			w.Header().Set("Content-Type", "text/html; charset=utf-8")
			w.Write([]byte(body))
		})
		if res := r.send("POST "+chatPath, asAnn); res.StatusCode != want || strings.Contains(res.wire, body) != (want == 200) {
			t.Errorf("after %s the customer got\n%s", body, res.wire)
		}
	}
}

func TestAmbiguousPathsAndQueries(t *testing.T) {
	r := newRig(t, tenantLimits)
	r.must(Allow(r.cfg.Upstreams, "/ai/v1/models"))
	for _, rest := range []string{
		"/../files", "/%2e%2e/files", "/.%2E/files", "/./m", "/..%2ffiles", "/a%2Foperations", "/..;/files", `/..\files`, "/..%5cfiles",
		"/%252e%252e/files", "//m", "/", "/m%00", "/m%0d%0aX:1", "/m%3Fa", "/m%23a", "/" + annKey,
		"?$httpMethod=DELETE", "?%24fields=candidates", "?fields=candidates", "?alt=proto", "?alt=sse&alt=proto",
		"?callback=f", "?userProject=other", "?_method=DELETE", "?a=1;key=2", "?a=%zz",
	} {
		r.expect(400, "GET /ai/v1/models"+rest, asAnn)
	}
	r.expect(400, "GET /ai", asAnn)
	res := r.expect(200, "POST /ai/v1beta/%6dodels/m%3AstreamGenerateContent?alt=sse&key="+annKey)
	if got, want := res.forwarded.RequestURI, "/v1beta/models/m:streamGenerateContent?alt=sse"; got != want {
		t.Errorf("the provider got %s, want %s", got, want)
	}
}

func TestRefusedRoutes(t *testing.T) {
	r := newRig(t, tenantLimits)
	for _, line := range []string{
		"POST /ai/v1/responses", "POST /ai/v1/embeddings", "POST /ai/v1/messages?beta=true", "GET /ai/v1/models",
		"POST /ai/v1/messages/count_tokens", "POST /ai/v1beta/models/m:countTokens",
	} {
		r.expect(200, line, asAnn)
	}
	refused := []string{
		"GET /ai/v1/files", "POST /ai/v1/files", "DELETE /ai/v1/files/f", "POST /ai/upload/v1beta/files", "POST /ai/v1/%66iles",
		"POST /ai/v1/batches", "POST /ai/v1/messages/batches", "POST /ai/v1beta/models/m:batchGenerateContent",
		"POST /ai/v1/fine_tuning/jobs", "GET /ai/v1/responses/r", "GET /ai/v1/chat/completions", "DELETE /ai/v1/models/m",
		"GET /ai/v1/realtime", "POST /ai/v1/something_new", "POST /ai/v1/Chat/Completions", "GET /ai/v1/files_2",
	}
	for _, line := range refused {
		r.expect(403, line, asAnn)
	}
	r.expect(403, "GET /ai/v1/models", asAnn, "Connection: Upgrade", "Upgrade: WebSocket")
	if res := r.expect(200, "POST "+chatPath, asAnn, "Connection: Upgrade", "Upgrade: h2c"); strings.Contains(res.dump, "h2c") {
		t.Errorf("the provider got\n%s", res.dump)
	}

	for _, route := range []string{"get /ai/v1/files/", "/ai/v1beta/models/*:batchGenerateContent", "/ai/v1/something_new"} {
		r.must(Allow(r.cfg.Upstreams, route))
	}
	for i, line := range refused {
		status := 403
		if i == 0 || strings.HasSuffix(line, "batchGenerateContent") || strings.HasSuffix(line, "new") {
			status = 200
		}
		r.expect(status, line, asAnn)
	}
	r.expect(200, "GET /ai/v1/files/f/content?limit=2", asAnn)
	if res := r.expect(200, "POST /ai/v1/something_new", asAnn); res.attributes == nil {
		t.Error("an allowed route that may use tokens is not limited")
	}
}

func TestAllowedWebSocket(t *testing.T) {
	r := newRig(t, tenantLimits)
	r.must(Allow(r.cfg.Upstreams, "/ai/v1/realtime"))
	r.setAnswer(func(w http.ResponseWriter, req *http.Request) {
		conn, rw, err := http.NewResponseController(w).Hijack()
		if err != nil {
			t.Error(err)
			return
		}
		defer conn.Close()
		io.WriteString(conn, "HTTP/1.1 101 Switching Protocols\r\nConnection: Upgrade\r\nUpgrade: websocket\r\n\r\n")
		line, _ := rw.ReadString('\n')
		io.WriteString(conn, req.Header.Get("Authorization")+req.Header.Get("Sec-WebSocket-Protocol")+" "+line)
	})
	conn := r.open("GET /ai/v1/realtime", asAnn, "Connection: Upgrade", "Upgrade: websocket",
		"Sec-WebSocket-Protocol: openai-insecure-api-key."+annKey)
	defer conn.Close()
	in := bufio.NewReader(conn)
	res, err := http.ReadResponse(in, nil)
	if err != nil || res.StatusCode != 101 {
		t.Fatal(res, err)
	}
	io.WriteString(conn, "ping\n")
	if got, _ := in.ReadString('\n'); got != "Bearer "+strings.Repeat("*", len(providerKey))+" ping\n" {
		t.Errorf("got %q", got)
	}
}

// FuzzResolve checks that whatever is forwarded goes to the upstream, and has one spelling only.
func FuzzResolve(f *testing.F) {
	for _, target := range []string{chatPath, "/ai/a/../b", "/ai//a", "/ai/@b/c?key=1", "/ai/a%2fb", "/ai/%c0%ae?alt=sse"} {
		f.Add(target)
	}
	u, _ := NewUpstream("ai", "https://provider.test/base")
	if err := Allow([]*Upstream{u}, "/ai"); err != nil {
		f.Fatal(err)
	}
	decode := strings.NewReplacer("%2F", "/") // in the name of a model
	f.Add("/ai/v1/models/a%2fb")
	f.Fuzz(func(t *testing.T, target string) {
		from, err := url.ParseRequestURI(target)
		if err != nil {
			return
		}
		_, rest := splitPrefix(from.Path)
		to, no := u.resolve(&http.Request{Method: "GET", URL: from}, rest, &exchange{ids: storedid.Exchange{Key: storedid.NewKey(nil)}})
		if no != nil {
			return
		}
		sent, err := url.Parse(to.String())
		if err != nil || sent.Host != "provider.test" || decode.Replace(headers.Path(sent.EscapedPath())) != "/base"+rest || sent.Query().Has("key") {
			t.Errorf("%q becomes %q: %v", target, to, err)
		}
	})
}
