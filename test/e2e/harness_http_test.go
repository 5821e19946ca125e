package e2e

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"net/http"
	"strconv"
	"strings"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/health/grpc_health_v1"
)

// answer is a decision, or an error, of the JSON API.
type answer struct {
	Allowed    bool   `json:"allowed"`
	Never      bool   `json:"never"`
	Degraded   bool   `json:"degraded"`
	Limit      int64  `json:"limit"`
	Remaining  int64  `json:"remaining"`
	RetryAfter string `json:"retry_after"`
	LimitName  string `json:"limit_name"`
	DecidedBy  string `json:"decided_by"`
	Node       string `json:"node"`
	Error      *struct {
		Code    string `json:"code"`
		Message string `json:"message"`
	} `json:"error"`
}

// object is JSON to be sent.
type object map[string]any

// ask is a check by the policy api.
func ask(key string) object { return object{"policy": "api", "key": key} }

// look is a check that takes nothing.
func look(key string) object { return object{"policy": "api", "key": key, "cost": 0} }

// web is an HTTP client with connections of its own.
type web struct{ http.Client }

func newWeb(t *testing.T) *web {
	t.Helper()
	transport := &http.Transport{MaxIdleConnsPerHost: 16}
	t.Cleanup(transport.CloseIdleConnections)
	return &web{http.Client{Transport: transport}}
}

// send sends a request, and returns the status and the body.
func (w *web) send(ctx context.Context, method, url string, body []byte) (int, []byte, error) {
	ctx, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	req, err := http.NewRequestWithContext(ctx, method, url, bytes.NewReader(body))
	if err != nil {
		return 0, nil, err
	}
	res, err := w.Do(req)
	if err != nil {
		return 0, nil, err
	}
	defer res.Body.Close()
	text, err := io.ReadAll(res.Body)
	return res.StatusCode, text, err
}

// post sends JSON and reads JSON into out.
func (w *web) post(ctx context.Context, url string, in, out any) (status int, err error) {
	body, err := json.Marshal(in)
	if err != nil {
		return 0, err
	}
	status, text, err := w.send(ctx, http.MethodPost, url, body)
	if err != nil {
		return 0, err
	}
	if err := json.Unmarshal(text, out); err != nil {
		return status, fmt.Errorf("status %d and %.200q: %w", status, text, err)
	}
	return status, nil
}

// check asks a daemon, which must decide.
func (w *web) check(t *testing.T, d *daemon, in object) answer {
	t.Helper()
	var a answer
	status, err := w.post(t.Context(), "http://"+d.http+"/v1/check", in, &a)
	if err != nil || status != http.StatusOK {
		t.Fatalf("%s answers a check with %d, %+v, %v", d.name, status, a.Error, err)
	}
	return a
}

// get returns status and body of a path.
func (w *web) get(t *testing.T, d *daemon, path string) (int, string) {
	t.Helper()
	status, text, err := w.send(t.Context(), http.MethodGet, "http://"+d.http+path, nil)
	if err != nil {
		t.Fatalf("%s%s: %v", d.name, path, err)
	}
	return status, string(text)
}

// metrics returns what /metrics shows of a daemon: values by name with labels, as they are written.
func (w *web) metrics(t *testing.T, d *daemon) map[string]float64 {
	t.Helper()
	status, text := w.get(t, d, "/metrics")
	if status != http.StatusOK {
		t.Fatalf("%s/metrics: status %d: %.200s", d.name, status, text)
	}
	values := make(map[string]float64)
	for line := range strings.Lines(text) {
		line = strings.TrimSpace(line)
		if line == "" || strings.HasPrefix(line, "#") {
			continue
		}
		i := strings.LastIndexByte(line, ' ')
		value, err := strconv.ParseFloat(line[i+1:], 64)
		if err != nil || i < 0 {
			t.Fatalf("%s/metrics has the line %q", d.name, line)
		}
		values[line[:i]] = value
	}
	return values
}

// dial connects to the gRPC API of a daemon.
func dial(t *testing.T, d *daemon) *grpc.ClientConn {
	t.Helper()
	conn, err := grpc.NewClient(d.grpc, grpc.WithTransportCredentials(insecure.NewCredentials()))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { conn.Close() })
	return conn
}

// denied wants an answer to be a denial, and to say so in its body.
func denied(t *testing.T, what string, res *http.Response, body string) {
	t.Helper()
	kind := res.Header.Get("Content-Type")
	if res.StatusCode != 429 || kind != "application/problem+json" || !strings.Contains(body, "quota-exceeded") {
		t.Errorf("%s: %d %v %q, want 429 with a problem", what, res.StatusCode, res.Header, body)
	}
}

// request sends a request from an address of loopback, as it is written.
func request(t *testing.T, source, method, url, content string, h http.Header) (*http.Response, string) {
	t.Helper()
	dialer := net.Dialer{LocalAddr: &net.TCPAddr{IP: net.ParseIP(source)}}
	client := http.Client{Transport: &http.Transport{DisableKeepAlives: true, DialContext: dialer.DialContext}}
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	req, err := http.NewRequestWithContext(ctx, method, url, strings.NewReader(content))
	if err != nil {
		t.Fatal(err)
	}
	if h != nil {
		req.Header, req.Host = h, h.Get("Host")
	}
	res, err := client.Do(req)
	if err != nil {
		t.Fatal(err)
	}
	defer res.Body.Close()
	body, err := io.ReadAll(res.Body)
	if err != nil {
		t.Fatal(err)
	}
	return res, string(body)
}

func statusOf(t *testing.T, url string, header map[string]string) int {
	t.Helper()
	res, _, err := getApp(t.Context(), url, header)
	if err != nil {
		t.Fatal(err)
	}
	return res.StatusCode
}

// sendJSON sends a request with an optional bearer token, and returns the response.
func sendJSON(t *testing.T, method, url, token string, in any) (status int, body []byte) {
	t.Helper()
	if in != nil {
		body, _ = json.Marshal(in)
	}
	req, err := http.NewRequestWithContext(t.Context(), method, url, bytes.NewReader(body))
	if err != nil {
		t.Fatal(err)
	}
	req.Header.Set("Content-Type", "application/json")
	if token != "" {
		req.Header.Set("Authorization", "Bearer "+token)
	}
	res, err := http.DefaultClient.Do(req)
	if err != nil {
		t.Fatal(err)
	}
	defer res.Body.Close()
	if body, err = io.ReadAll(res.Body); err != nil {
		t.Fatal(err)
	}
	return res.StatusCode, body
}

// openMetrics returns /metrics as a scraper gets it that prefers OpenMetrics.
func (w *web) openMetrics(t *testing.T, d *daemon) string {
	t.Helper()
	req, err := http.NewRequestWithContext(t.Context(), http.MethodGet, "http://"+d.http+"/metrics", nil)
	if err != nil {
		t.Fatal(err)
	}
	req.Header.Set("Accept", "application/openmetrics-text;version=1.0.0,text/plain;version=0.0.4;q=0.5")
	res, err := w.Do(req)
	if err != nil {
		t.Fatal(err)
	}
	defer res.Body.Close()
	text, err := io.ReadAll(res.Body)
	if kind := res.Header.Get("Content-Type"); err != nil || !strings.HasPrefix(kind, "application/openmetrics-text") {
		t.Fatalf("the answer is %s: %v", kind, err)
	}
	return string(text)
}

// checkAtOwner repeats a check until no fallback decides it.
func (w *web) checkAtOwner(t *testing.T, d *daemon, in object) (a answer) {
	t.Helper()
	waitFor(t, fmt.Sprint("an owner to decide ", in), func() bool {
		a = w.check(t, d, in)
		return !a.Degraded
	})
	return a
}

// countAdmitted sends n requests, and returns how many are admitted. The others must get 429.
func countAdmitted(t *testing.T, n int, source, url string, h http.Header) (admitted int) {
	t.Helper()
	for range n {
		switch res, body := request(t, source, "GET", url, "", h); res.StatusCode {
		case http.StatusOK:
			admitted++
		case http.StatusTooManyRequests:
		default:
			t.Errorf("%s: %d %q", url, res.StatusCode, body)
		}
	}
	return admitted
}

func isServing(t *testing.T, d *daemon) bool {
	t.Helper()
	r, err := grpc_health_v1.NewHealthClient(dial(t, d)).Check(t.Context(), new(grpc_health_v1.HealthCheckRequest))
	if err != nil {
		t.Fatal(err)
	}
	return r.GetStatus() == grpc_health_v1.HealthCheckResponse_SERVING
}

func authorize(t *testing.T, d *daemon, path string, h http.Header) *http.Response {
	t.Helper()
	req, err := http.NewRequestWithContext(t.Context(), "GET", "http://"+d.http+"/v1/auth"+path, nil)
	if err != nil {
		t.Fatal(err)
	}
	req.Header = h
	res, err := http.DefaultClient.Do(req)
	if err != nil {
		t.Fatal(err)
	}
	io.Copy(io.Discard, res.Body)
	res.Body.Close()
	return res
}
