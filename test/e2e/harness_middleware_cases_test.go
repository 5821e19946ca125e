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
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/drossel-dev/drossel/test/machine"
	"github.com/drossel-dev/drossel/transport/api"
	"github.com/drossel-dev/drossel/transport/headers"
	"github.com/drossel-dev/drossel/transport/middleware"
)

// A middlewareCase is an element of "middleware" in transport/clients/cases.json.
type middlewareCase struct {
	Name     string
	Client   object // overrides fields of the command "new"
	Options  object
	Inner    []object // the options of nested middlewares
	Requests []appRequest
	Errors   float64 // calls of the client's error callback
	// Varies marks a case whose numbers depend on timing. So do those of all cases with reservations.
	Varies     bool
	NeedsRedis bool `json:"needs_redis"`
	NotInGo    bool `json:"not_in_go"`
	// ReadsResponse marks a case in which the middleware acts on the headers of the app's response.
	ReadsResponse bool `json:"reads_response"`
}

// fastAPIDependency is the one adapter that does not see the app's response.
const fastAPIDependency = "fastapi dependency"

// appliesTo reports whether the framework's adapter has the features that the case uses.
func (tc middlewareCase) appliesTo(framework string) bool {
	switch framework {
	case "go":
		return !tc.NotInGo
	case fastAPIDependency:
		counts := func(layer object) bool { return layer["count"] != nil }
		return !tc.ReadsResponse && !counts(tc.Options) && !slices.ContainsFunc(tc.Inner, counts)
	}
	return true
}

// An appRequest is by default a GET whose header X-User has the case's key.
type appRequest struct {
	Method, Path string
	Headers      map[string]string
	// Gate names the header with the URL that the app fetches. During is sent while the app waits for it.
	Gate   string
	During []appRequest
	// Eventually repeats the request while it is denied, because a reservation may end after its
	// response. Until repeats it until the response contains that text: a ban or the verdict of a shadow
	// limit may come too late for one request.
	Eventually bool
	Until      string
	// Want has status, body and headers. If it has headers, it lists all rate limit headers.
	Want map[string]any
}

// An appResponse is the status, the headers that a middleware may set, and the body, as text.
type appResponse string

var (
	denialIDs = regexp.MustCompile(`(X-Ratelimit-Denial: |"denial":")[^"\n]+`)
	durations = regexp.MustCompile(`(;t=|[Rr]eset(?:=|: |-Requests: )|Retry-After(?:-Ms)?: )([\d.hms]+)`)
	numbers   = regexp.MustCompile(`(;r=|;t=|Remaining: |Reset: |Retry-After: )\d+`)
)

func newAppResponse(r appRequest, res *http.Response, body string) appResponse {
	text := res.Status[:3] + "\n"
	if r.Headers["X-Throw"] != "" { // the error page is the framework's
		return appResponse(text)
	}
	byApp := res.StatusCode == http.StatusOK || r.Headers["X-Status"] != ""
	for _, name := range slices.Sorted(maps.Keys(res.Header)) {
		if strings.Contains(name, "Ratelimit") || strings.Contains(name, "Retry") || name == "Cache-Control" ||
			name == "Www-Authenticate" || name == "X-Content-Type-Options" || name == "Content-Type" && !byApp {
			text += name + ": " + strings.Join(res.Header[name], ", ") + "\n"
		}
	}
	return appResponse(denialIDs.ReplaceAllString(text+body, "${1}ID"))
}

// matches reports whether two responses are equal, except that times may differ by the tests' patience.
func (a appResponse) matches(b appResponse, anyNumbers bool) bool {
	x, y := string(a), string(b)
	if anyNumbers {
		return numbers.ReplaceAllString(x, "$1") == numbers.ReplaceAllString(y, "$1")
	}
	parse := func(match []string) time.Duration {
		unit := "s"
		if strings.Contains(match[1], "-Ms") {
			unit = "ms"
		}
		d, _ := time.ParseDuration(strings.TrimSuffix(match[2], "s") + unit)
		return d
	}
	return durations.ReplaceAllString(x, "$1") == durations.ReplaceAllString(y, "$1") &&
		slices.EqualFunc(durations.FindAllStringSubmatch(x, -1), durations.FindAllStringSubmatch(y, -1),
			func(p, q []string) bool { return (parse(p) - parse(q)).Abs() <= patience })
}

// runMiddlewareCases runs the middleware cases through d, in the given framework. Each response must
// be what the case wants, and what the Go middleware gives.
func (c *clientCluster) runMiddlewareCases(t *testing.T, d driver, framework string) {
	if c.inGo == nil {
		c.inGo = make(map[string][]appResponse)
		if framework != "go" {
			c.runMiddlewareCases(t, c.goDriver(), "go")
		}
	}
	for i, key := range c.newKeys(t, len(c.cases.Middleware)) {
		var tc middlewareCase
		c.expand(t, c.cases.Middleware[i], key, &tc)
		if !tc.appliesTo(framework) {
			continue
		}
		t.Run(framework+"/"+tc.Name, func(t *testing.T) {
			if tc.NeedsRedis {
				machine.Program(t, "redis-server")
			}
			c.startCase(t, d, tc.Client, framework != "go")
			served := d(t, object{"op": "serve", "framework": framework, "layers": append([]object{tc.Options}, tc.Inner...)})
			url, ok := served["url"].(string)
			if !ok {
				t.Fatalf("serve: %v", served)
			}
			var got []appResponse
			for _, r := range tc.Requests {
				got = append(got, r.check(t, url, key)...)
			}
			if framework == "go" {
				c.inGo[tc.Name] = got
				return
			}
			if n := d(t, object{"op": "sleep", "seconds": 0})["errors"]; n != tc.Errors {
				t.Errorf("the error callback was called %v times, want %v", n, tc.Errors)
			}
			varies := tc.Varies || tc.Options["count"] != nil || tc.Options["in_flight"] != nil
			for i, want := range c.inGo[tc.Name] { // empty if -run has left it out
				if i < len(got) && !got[i].matches(want, varies) {
					t.Errorf("response %d:\n%s\nbut in Go:\n%s", i+1, got[i], want)
				}
			}
		})
	}
}

// check sends r, and compares the response with r.Want. It returns the responses to r.During and r.
// It may run on any goroutine.
func (r appRequest) check(t *testing.T, url, key string) (all []appResponse) {
	header := map[string]string{"X-User": key}
	maps.Copy(header, r.Headers)
	passed := make(chan []appResponse, 1)
	if r.Gate != "" {
		gate := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {
			var got []appResponse
			for _, during := range r.During {
				got = append(got, during.check(t, url, key)...)
			}
			passed <- got
		}))
		defer gate.Close()
		header[r.Gate] = gate.URL
	}
	ctx, cancel := context.WithTimeout(t.Context(), patience)
	defer cancel()
	send := func() (*http.Response, string, error) {
		return askApp(ctx, cmp.Or(r.Method, http.MethodGet), url+cmp.Or(r.Path, "/"), header)
	}
	res, body, err := send()
	for err == nil && (r.Eventually && res.Header.Get("Retry-After") != "" ||
		!strings.Contains(string(newAppResponse(r, res, body)), r.Until)) {
		res, body, err = send()
	}
	if err != nil {
		t.Errorf("%+v: %v", r, err)
		return nil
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
		t.Errorf("%s %s with %.200v\n got %v\nwant %v", res.Request.Method, r.Path, header, got, r.Want)
	}
	select {
	case all = <-passed:
	default:
		if r.Gate != "" {
			t.Errorf("the app has not fetched the URL in %s", r.Gate)
		}
	}
	return append(all, newAppResponse(r, res, body))
}

func getApp(ctx context.Context, url string, header map[string]string) (*http.Response, string, error) {
	return askApp(ctx, http.MethodGet, url, header)
}

func askApp(ctx context.Context, method, url string, header map[string]string) (*http.Response, string, error) {
	req, err := http.NewRequestWithContext(ctx, method, url, nil)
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

// goDriver executes the commands of the middleware cases with the Go client and middleware.
func (c *clientCluster) goDriver() driver {
	var settings object
	return func(t *testing.T, command object) object {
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
		var handler http.Handler = http.HandlerFunc(serveCaseApp)
		for _, options := range slices.Backward(command["layers"].([]object)) {
			opt := goMiddlewareOptions(t, options)
			opt.FailClosed, opt.Logger = settings["fail_closed"] == true, cfg.Logger
			handler = middleware.New(client, opt)(handler)
		}
		app := httptest.NewServer(handler)
		t.Cleanup(app.Close)
		return object{"url": app.URL}
	}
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
		opt.Key = func(r *http.Request) (string, error) { return r.Header.Get(in.KeyHeader), nil }
	}
	if in.AttributeHeaders != nil {
		opt.Attributes = func(r *http.Request) map[string]string {
			attributes := middleware.Attributes(r, 0) // as package limit does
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
	if name, value, ok := strings.Cut(r.Header.Get("X-Set"), ": "); ok {
		w.Header().Set(name, value)
	}
	status, _ := strconv.Atoi(r.Header.Get("X-Status"))
	w.WriteHeader(cmp.Or(status, http.StatusOK))
	io.WriteString(w, "o")
	http.NewResponseController(w).Flush()
	pass("X-Stream-Gate")
	io.WriteString(w, "k")
}
