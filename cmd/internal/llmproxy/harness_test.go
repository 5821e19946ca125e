package llmproxy

import (
	"bufio"
	"bytes"
	"context"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"go.uber.org/goleak"

	"github.com/drossel-dev/drossel/bucket/policy"
	"github.com/drossel-dev/drossel/node"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

const (
	providerKey = "sk-provider/credential+0123456789"
	annKey      = "drk_ANNSKEYANNSKEYANNSKEY"
	chatPath    = "/ai/v1/chat/completions"
	chatBody    = `{"model":"m","max_tokens":5,"messages":[{"role":"user","content":"hello"}]}`
	chatAnswer  = `{"choices":[],"usage":{"prompt_tokens":3,"completion_tokens":5}}`
	asAnn       = "Authorization: Bearer " + annKey

	tenantLimits = "policies: {chat: {key: [tenant], limits: {input_tokens: 200k/h, output_tokens: 40k/h}}}"
)

// A rig is a proxy with a real node, in front of a mock provider that is the upstream "ai".
type rig struct {
	*Proxy
	t              *testing.T
	node           *node.Node
	upstream       *Upstream
	addr           string
	providerAddr   string
	credentialFile string
	unreachable    atomic.Bool // API keys cannot be looked up

	mu       sync.Mutex
	log      bytes.Buffer
	answer   http.HandlerFunc
	received []*http.Request
	dumps    []string // of the received requests
	reserved []policy.ReserveRequest
}

func newRig(t *testing.T, policies string, change ...func(*Config)) *rig {
	t.Helper()
	r := &rig{t: t, credentialFile: filepath.Join(t.TempDir(), "key")}
	r.answer = func(w http.ResponseWriter, _ *http.Request) { io.WriteString(w, chatAnswer) }
	provider := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, req *http.Request) {
		dump, _ := httputil.DumpRequest(req, true)
		r.mu.Lock()
		r.received, r.dumps = append(r.received, req), append(r.dumps, string(dump)+fmt.Sprint(req.Trailer))
		answer := r.answer
		r.mu.Unlock()
		answer(w, req)
	}))
	t.Cleanup(provider.Close)
	r.providerAddr = provider.Listener.Addr().String()

	var set *policy.Set
	var err error
	if policies != "" {
		set, err = policy.Parse("limits", []byte("version: 1\n"+policies))
		r.must(err)
	}
	r.node, err = node.New(node.Config{Policies: set})
	r.must(err)
	r.must(r.node.Start(t.Context()))
	t.Cleanup(func() { r.node.Close() })
	r.setKey(annKey, policy.APIKey{User: "ann", Tenant: "acme", Tier: "paid"})

	log := slog.New(slog.NewTextHandler(r, &slog.HandlerOptions{Level: slog.LevelDebug}))
	r.upstream, err = NewUpstream("ai", provider.URL)
	r.must(err)
	r.must(os.WriteFile(r.credentialFile, []byte(providerKey+"\n"), 0o600))
	r.must(r.upstream.ReadCredential(r.credentialFile, log))
	spy := spiedNode{r.node, r}
	cfg := Config{Upstreams: []*Upstream{r.upstream}, Keys: spy, Limiter: spy, Pauser: spy, Logger: log}
	for _, f := range change {
		f(&cfg)
	}
	r.Proxy = New(cfg)
	server := httptest.NewUnstartedServer(nil)
	server.Config = r.Server()
	server.Start()
	r.addr = server.Listener.Addr().String()
	t.Cleanup(func() {
		server.Close()
		r.must(r.Drain(context.Background()))
		if log := r.logged(); strings.Contains(log, providerKey) || strings.Contains(log, annKey) {
			t.Errorf("the log has a secret:\n%s", log)
		}
	})
	return r
}

type spiedNode struct {
	*node.Node
	rig *rig
}

func (s spiedNode) Authenticate(
	ctx context.Context, key string, client map[string]string,
) (*policy.APIKey, policy.KeyVerdict, policy.Decision) {
	if s.rig.unreachable.Load() { // a node looks up no key for a context that has ended
		ended, cancel := context.WithCancel(ctx)
		cancel()
		ctx = ended
	}
	return s.Node.Authenticate(ctx, key, client)
}

func (s spiedNode) Reserve(ctx context.Context, req policy.ReserveRequest) (policy.Reservation, error) {
	s.rig.mu.Lock()
	s.rig.reserved = append(s.rig.reserved, req)
	s.rig.mu.Unlock()
	return s.Node.Reserve(ctx, req)
}

func (r *rig) must(err error) {
	r.t.Helper()
	if err != nil {
		r.t.Fatal(err)
	}
}

// setKey stores a key, or revokes it if owner is empty.
func (r *rig) setKey(key string, owner policy.APIKey) {
	r.t.Helper()
	owner.Hash = policy.HashKey(key)
	r.must(r.node.SetAPIKeys(r.t.Context(), []policy.APIKey{owner})[0].Err)
}

func (r *rig) Write(line []byte) (int, error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.log.Write(line)
}

func (r *rig) logged() string {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.log.String()
}

func (r *rig) setAnswer(h http.HandlerFunc) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.answer = h
}

// A result is a response, and what the provider and the limiter saw of its request.
type result struct {
	*http.Response
	body       string
	wire       string        // all that the customer has received
	forwarded  *http.Request // nil if the provider got nothing
	dump       string        // of forwarded
	attributes map[string]string
}

// open sends a request exactly as it is written. POST requests have chatBody.
func (r *rig) open(line string, headers ...string) net.Conn {
	r.t.Helper()
	conn, err := net.Dial("tcp", r.addr)
	r.must(err)
	r.t.Cleanup(func() { conn.Close() })
	body := ""
	if !strings.Contains(strings.Join(headers, "\n"), "Host: 127.") {
		headers = append(headers, "Host: "+r.addr)
	}
	if strings.HasPrefix(line, "POST ") {
		body, headers = chatBody, append(headers, "Content-Type: application/json", fmt.Sprint("Content-Length: ", len(chatBody)))
	}
	_, err = fmt.Fprintf(conn, "%s HTTP/1.1\r\n%s\r\n\r\n%s", line, strings.Join(headers, "\r\n"), body)
	r.must(err)
	return conn
}

// send sends a request, and fails the test if a secret crosses the proxy.
func (r *rig) send(line string, headers ...string) (res result) {
	r.t.Helper()
	conn := r.open(line, append(headers, "Connection: close")...)
	defer conn.Close()
	wire, _ := io.ReadAll(conn) // a refusal may end with a reset
	var err error
	res.Response, err = http.ReadResponse(bufio.NewReader(bytes.NewReader(wire)), nil)
	r.must(err)
	body, _ := io.ReadAll(res.Body)
	res.body, res.wire = string(body), string(wire)

	r.mu.Lock()
	defer r.mu.Unlock()
	if len(r.received) > 0 {
		res.forwarded, res.dump = r.received[0], r.dumps[0]
	}
	if len(r.reserved) > 0 {
		res.attributes = r.reserved[0].Attributes
	}
	r.received, r.dumps, r.reserved = nil, nil, nil
	if strings.Contains(res.wire+res.body, providerKey) || strings.Contains(res.dump, annKey) {
		r.t.Errorf("%s: a secret has crossed the proxy:\n%s\n%s", line, res.dump, res.wire)
	}
	return res
}

// expect sends a request, and checks the status. The provider must get the request only if that is 200.
func (r *rig) expect(status int, line string, headers ...string) result {
	r.t.Helper()
	res := r.send(line, headers...)
	if res.StatusCode != status || (res.forwarded != nil) != (status == http.StatusOK) {
		r.t.Fatalf("%s %q: status %d, want %d; forwarded: %v\n%s", line, headers, res.StatusCode, status, res.forwarded != nil, res.body)
	}
	return res
}
