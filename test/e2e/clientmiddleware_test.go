package e2e

import (
	"cmp"
	"context"
	"encoding/json"
	"io"
	"log/slog"
	"maps"
	"net/http"
	"net/http/httptest"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/drossel-dev/drossel/transport/api"
	"github.com/drossel-dev/drossel/transport/headers"
	"github.com/drossel-dev/drossel/transport/middleware"
)

// A middlewareCase is an element of "middleware" in transport/clients/cases.json.
type middlewareCase struct {
	Name     string
	Client   object // overrides fields of the command "new"
	Options  object
	Requests []appRequest
}

// An appRequest is a GET. By default its header X-User has the case's key.
type appRequest struct {
	Path    string
	Headers map[string]string
	// Gate names the header with the URL that the app fetches. During is sent while the app waits for it.
	Gate   string
	During []appRequest
	// Eventually repeats the request while it is denied, because a reservation may end after its response.
	Eventually bool
	// Want has status, body and headers. If it has headers, it lists all rate limit headers.
	Want map[string]any
}

// runMiddlewareCases runs the middleware cases through d, in the given framework.
func (c *clientCluster) runMiddlewareCases(t *testing.T, d driver, framework string) {
	for i, key := range c.newKeys(t, len(c.cases.Middleware)) {
		var tc middlewareCase
		c.expand(t, c.cases.Middleware[i], key, &tc)
		t.Run(framework+"/"+tc.Name, func(t *testing.T) {
			client := c.newClient()
			maps.Copy(client, tc.Client)
			d(t, client)
			served := d(t, object{"op": "serve", "framework": framework, "options": tc.Options})
			url, ok := served["url"].(string)
			if !ok {
				t.Fatalf("serve: %v", served)
			}
			for _, r := range tc.Requests {
				r.check(t, url, key)
			}
		})
	}
}

// check sends r and compares the response. It may run on any goroutine.
func (r appRequest) check(t *testing.T, url, key string) {
	header := map[string]string{"X-User": key}
	maps.Copy(header, r.Headers)
	var passed output
	if r.Gate != "" {
		gate := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {
			for _, during := range r.During {
				during.check(t, url, key)
			}
			io.WriteString(&passed, "yes")
		}))
		defer gate.Close()
		header[r.Gate] = gate.URL
	}
	ctx, cancel := context.WithTimeout(t.Context(), patience)
	defer cancel()
	res, body, err := getApp(ctx, url+cmp.Or(r.Path, "/"), header)
	for err == nil && r.Eventually && res.StatusCode == http.StatusTooManyRequests {
		res, body, err = getApp(ctx, url+cmp.Or(r.Path, "/"), header)
	}
	if err != nil {
		t.Errorf("%+v: %v", r, err)
		return
	}
	wantHeaders, listsAll := r.Want["headers"].(map[string]any)
	gotHeaders := map[string]any{}
	for name, values := range res.Header {
		if strings.Contains(name, "Ratelimit") || name == "Retry-After" {
			gotHeaders[strings.Replace(name, "Ratelimit", "RateLimit", 1)] = strings.Join(values, ", ")
		}
	}
	for name := range wantHeaders {
		gotHeaders[name] = strings.Join(res.Header.Values(name), ", ")
	}
	got := map[string]any{"status": float64(res.StatusCode), "body": body, "headers": gotHeaders}
	if !fitsCase(got, r.Want) || listsAll && len(gotHeaders) != len(wantHeaders) {
		t.Errorf("GET %s with %v\n got %v\nwant %v", r.Path, header, got, r.Want)
	}
	if r.Gate != "" && passed.String() == "" {
		t.Errorf("the app has not fetched the URL in %s", r.Gate)
	}
}

func getApp(ctx context.Context, url string, header map[string]string) (*http.Response, string, error) {
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, url, nil)
	if err != nil {
		return nil, "", err
	}
	for name, value := range header {
		if value != "" {
			req.Header.Set(name, value)
		}
	}
	req.Host, req.Close = header["Host"], true
	res, err := http.DefaultClient.Do(req)
	if err != nil {
		return nil, "", err
	}
	defer res.Body.Close()
	body, err := io.ReadAll(res.Body)
	return res, string(body), err
}

// TestMiddlewareCases shows that the responses which the cases expect are those of the Go middleware.
func TestMiddlewareCases(t *testing.T) {
	notShort(t)
	c := newClientCluster(t)
	var settings object
	c.runMiddlewareCases(t, func(t *testing.T, command object) object {
		if command["op"] == "new" {
			settings = command
			return object{}
		}
		cfg := api.ClientConfig{Endpoints: []string{c.nodes[0].grpc}, Deadline: patience, Logger: slog.New(slog.DiscardHandler)}
		if urls, down := settings["urls"].([]any); down { // set by the case
			cfg.Endpoints, cfg.Deadline = []string{strings.TrimPrefix(urls[0].(string), "http://")}, 0
		}
		client, err := api.Dial(cfg)
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { client.Close() })
		opt := goMiddlewareOptions(t, command["options"])
		opt.FailClosed, opt.Logger = settings["fail_closed"] == true, cfg.Logger
		app := httptest.NewServer(middleware.New(client, opt)(http.HandlerFunc(serveCaseApp)))
		t.Cleanup(app.Close)
		return object{"url": app.URL}
	}, "go")
}

func goMiddlewareOptions(t *testing.T, options any) middleware.Options {
	var in struct {
		Policy           string
		KeyHeader        string            `json:"key_header"`
		AttributeHeaders map[string]string `json:"attribute_headers"`
		Cost             int64
		Styles           []string
		InFlight         bool `json:"in_flight"`
		Count            []int
	}
	text, err := json.Marshal(options)
	if err == nil {
		err = json.Unmarshal(text, &in)
	}
	opt := middleware.Options{Policy: in.Policy, InFlight: in.InFlight, Cost: func(*http.Request) int64 { return in.Cost }}
	if err == nil && in.Styles != nil {
		opt.Headers, err = headers.ParseStyles(in.Styles)
	}
	if err != nil {
		t.Fatal(err)
	}
	if in.Count != nil {
		opt.CountIf = func(status int) bool { return slices.Contains(in.Count, status) }
	}
	if in.KeyHeader != "" {
		opt.Key = middleware.HeaderKey(in.KeyHeader)
	}
	if in.AttributeHeaders != nil {
		opt.Attributes = func(r *http.Request) map[string]string {
			attributes := make(map[string]string)
			for name, header := range in.AttributeHeaders {
				attributes[name] = r.Header.Get(header)
			}
			return attributes
		}
	}
	return opt
}

// serveCaseApp is the app that each driver implements in its frameworks.
func serveCaseApp(w http.ResponseWriter, r *http.Request) {
	pass := func(gate string) {
		if url := r.Header.Get(gate); url != "" {
			getApp(r.Context(), url, nil) // the test notices a failure
		}
	}
	if r.Header.Get("X-Throw") != "" { // net/http has no response to a panic
		w.WriteHeader(http.StatusInternalServerError)
		return
	}
	pass("X-Gate")
	status, _ := strconv.Atoi(r.Header.Get("X-Status"))
	w.WriteHeader(cmp.Or(status, http.StatusOK))
	io.WriteString(w, "o")
	http.NewResponseController(w).Flush()
	pass("X-Stream-Gate")
	io.WriteString(w, "k")
}
