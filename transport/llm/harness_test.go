package llm_test

import (
	"context"
	"fmt"
	"io"
	"log"
	"maps"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/drossel-dev/drossel/test/provider"
	"github.com/drossel-dev/drossel/transport/llm"
)

// door is a way to an API that is limited: a client with a Transport, or a Gateway before a proxy.
type door struct {
	url    string
	client *http.Client
	wait   func(context.Context) error
	stats  func() llm.Stats

	mu   sync.Mutex
	done map[string]llm.Call // by the names of calls
}

var doors = map[string]func(*testing.T, http.Handler, llm.Limiter, llm.Options) *door{"transport": byTransport, "gateway": byGateway}

var quiet = log.New(io.Discard, "", 0) // answers break off on purpose

func serve(t *testing.T, h http.Handler) *httptest.Server {
	t.Helper()
	s := httptest.NewServer(h)
	s.Config.ErrorLog = quiet
	t.Cleanup(s.Close)
	return s
}

// remember has a door know what its calls came to.
func (d *door) remember(opt llm.Options) llm.Options {
	d.done = make(map[string]llm.Call)
	opt.Attributes = func(r *http.Request) map[string]string {
		return map[string]string{"call": r.Header.Get(provider.CallHeader)}
	}
	opt.Done = func(c llm.Call) {
		d.mu.Lock()
		defer d.mu.Unlock()
		d.done[c.Request.Header.Get(provider.CallHeader)] = c
	}
	return opt
}

func byTransport(t *testing.T, api http.Handler, lim llm.Limiter, opt llm.Options) *door {
	d := new(door)
	s := serve(t, api)
	base := &http.Transport{MaxIdleConnsPerHost: 100}
	limited := &llm.Transport{Base: base, Limiter: lim, Options: d.remember(opt)}
	d.url, d.client, d.wait, d.stats = s.URL, &http.Client{Transport: limited}, limited.Wait, limited.Stats
	t.Cleanup(base.CloseIdleConnections)
	return d
}

func byGateway(t *testing.T, api http.Handler, lim llm.Limiter, opt llm.Options) *door {
	d := new(door)
	behind, err := url.Parse(serve(t, api).URL)
	if err != nil {
		t.Fatal(err)
	}
	base := &http.Transport{MaxIdleConnsPerHost: 100}
	proxy := &httputil.ReverseProxy{Rewrite: func(r *httputil.ProxyRequest) { r.SetURL(behind) }, Transport: base, ErrorLog: quiet}
	limited := &llm.Gateway{Limiter: lim, Options: d.remember(opt)}
	s := serve(t, limited.Handler(proxy))
	d.url, d.client, d.wait, d.stats = s.URL, s.Client(), limited.Wait, limited.Stats
	t.Cleanup(base.CloseIdleConnections)
	return d
}

// ends returns what the calls came to, when all are booked.
func (d *door) ends(t *testing.T) map[string]llm.Call {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	if err := d.wait(ctx); err != nil {
		t.Fatal(err)
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	return maps.Clone(d.done)
}

// question is a call.
type question struct {
	name, path, model string
	stream            bool
	in, out           int // tokens
	more              string
}

// framing is the estimate of the tokens of a question without its words.
const framing = 4

const chat, messages = "/v1/chat/completions", "/v1/messages"

func (q question) request(ctx context.Context, d *door) *http.Request {
	body := fmt.Sprintf(`{"messages":[{"role":"user","content":%q}],"max_tokens":%d,"stream":%v,"model":%q%s}`,
		strings.Repeat("why ", q.in), q.out, q.stream, q.model, q.more)
	r, err := http.NewRequestWithContext(ctx, "POST", d.url+q.path, strings.NewReader(body))
	if err != nil {
		panic(err) // the URL is that of a server
	}
	r.Header.Set("Content-Type", "application/json")
	r.Header.Set(provider.CallHeader, q.name)
	return r
}

// ask makes a call, and returns the answer as far as it has come.
func (q question) ask(t *testing.T, d *door) (*http.Response, string) {
	t.Helper()
	resp, err := d.client.Do(q.request(t.Context(), d))
	if err != nil {
		return nil, err.Error()
	}
	defer resp.Body.Close()
	text, _ := io.ReadAll(resp.Body) // some answers break off
	return resp, string(text)
}

// TestChargedUsage: what is booked is what the provider charges, but for what is marked as an estimate.
func TestChargedUsage(t *testing.T) {
	const estimate = 40
	for name, open := range doors {
		for _, path := range []string{chat, messages} {
			for _, stream := range []bool{false, true} {
				for model, estimated := range map[string]bool{
					"good": false, "strict": false, "down": false, "early": false, "silent": true, "cut": stream, "fails": stream,
				} {
					t.Run(fmt.Sprint(name, path, " ", stream, " ", model), func(t *testing.T) {
						api, lim := new(provider.Provider), newLedger(1000, estimate)
						d := open(t, api, lim, llm.Options{Policy: "p"})
						q := question{name: "c", path: path, model: model, stream: stream, in: 7, out: 10}
						_, text := q.ask(t, d)
						c, charged := d.ends(t)["c"], api.Charged()["c"]
						if c.Estimated != estimated || c.Err != nil || c.Model != model {
							t.Errorf("%+v, want an estimate: %v", c, estimated)
						}
						want := tokens{llm.InputTokens: charged.Input, llm.OutputTokens: charged.Output}
						switch {
						case model == "silent", path == chat && estimated:
							want[llm.InputTokens] = 7 + framing
						}
						if got := lim.counts(); !maps.Equal(got, want) {
							t.Errorf("%v are booked, want %v", got, want)
						}
						if stream && strings.Contains(text, `"choices":[]`) {
							t.Errorf("the caller got the usage, and has not asked for it: %s", text)
						}
						if n := d.stats().NoUsage; (n == 1) != (model == "silent") {
							t.Errorf("%d answers had no usage", n)
						}
					})
				}
			}
		}
	}
}
