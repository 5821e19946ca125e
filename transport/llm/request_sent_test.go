package llm_test

import (
	"fmt"
	"io"
	"maps"
	"net/http"
	"strings"
	"sync"
	"testing"

	"github.com/drossel-dev/drossel/test/provider"
	"github.com/drossel-dev/drossel/transport/llm"
)

// recorder passes requests on, and remembers their bodies.
type recorder struct {
	http.Handler
	mu     sync.Mutex
	bodies []string
}

func (r *recorder) ServeHTTP(w http.ResponseWriter, req *http.Request) {
	body, _ := io.ReadAll(req.Body) // what is missing is seen
	r.mu.Lock()
	r.bodies = append(r.bodies, string(body))
	r.mu.Unlock()
	req.Body = io.NopCloser(strings.NewReader(string(body)))
	r.Handler.ServeHTTP(w, req)
}

// asked returns how many of the requests since the last call asked for the usage.
func (r *recorder) asked() (with, all int) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, b := range r.bodies {
		with += strings.Count(b, `"include_usage":true`)
	}
	all = len(r.bodies)
	r.bodies = nil
	return with, all
}

// TestStreamOptions: the usage of a stream is asked for where that is needed, and not again where it is refused.
func TestStreamOptions(t *testing.T) {
	for name, open := range doors {
		t.Run(name, func(t *testing.T) {
			api := &recorder{Handler: new(provider.Provider)}
			d := open(t, api, newLedger(1<<30, 5), llm.Options{})
			for i, c := range []struct {
				question
				with, all int
				shown     bool
			}{
				{question{path: chat, model: "good", stream: true}, 1, 1, false},
				{question{path: chat, model: "good", stream: true, more: `,"stream_options":{"include_usage":true}`}, 1, 1, true},
				{question{path: chat, model: "good"}, 0, 1, false},
				{question{path: messages, model: "good", stream: true}, 0, 1, false},
				{question{path: chat, model: "strict", stream: true}, 1, 2, false},
				{question{path: chat, model: "strict", stream: true}, 0, 1, false},
				{question{path: chat, model: "good", stream: true}, 1, 1, false},
			} {
				c.name, c.in, c.out = fmt.Sprint(i), 2, 3
				resp, body := c.ask(t, d)
				if with, all := api.asked(); with != c.with || all != c.all {
					t.Errorf("call %d: %d of %d requests asked for the usage, want %d of %d", i, with, all, c.with, c.all)
				}
				if shown := strings.Contains(body, `"choices":[]`); shown != c.shown || resp.StatusCode != http.StatusOK {
					t.Errorf("call %d: status %d, the caller got the usage: %v, want %v: %s", i, resp.StatusCode, shown, c.shown, body)
				}
				if done := d.ends(t)[c.name]; done.Estimated || done.Usage.Output != 3 {
					t.Errorf("call %d: %+v", i, done)
				}
			}
		})
	}
}

// TestStreamOptionsOfOthers: who sends a request that is wrong, and has the error name stream_options, does not switch off the counting of others.
func TestStreamOptionsOfOthers(t *testing.T) {
	for name, open := range doors {
		t.Run(name, func(t *testing.T) {
			wrong := true
			api := &recorder{Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
				if wrong {
					http.Error(w, `{"error":{"message":"temperature is \"stream_options\""}}`, http.StatusBadRequest)
					return
				}
				new(provider.Provider).ServeHTTP(w, r)
			})}
			d := open(t, api, newLedger(1<<30, 5), llm.Options{})
			q := question{name: "c", path: chat, model: "good", stream: true}
			if resp, body := q.ask(t, d); resp.StatusCode != http.StatusBadRequest || !strings.Contains(body, "temperature") {
				t.Errorf("status %d, %s", resp.StatusCode, body)
			}
			api.asked()
			wrong = false
			if q.ask(t, d); true {
				if with, _ := api.asked(); with != 1 {
					t.Error("the usage is not asked for any more")
				}
			}
		})
	}
}

// TestReserved: what a client says lowers what is reserved, if the API keeps to it, and never what is booked.
func TestReserved(t *testing.T) {
	const most = `{"model":"m","max_tokens":3,"max_completion_tokens":4,"max_output_tokens":5,"n":2,"generationConfig":{"maxOutputTokens":6},"inferenceConfig":{"maxTokens":7}}`
	for _, c := range []struct {
		path   string
		ignore bool
		want   tokens
	}{
		{chat, false, tokens{llm.OutputTokens: 8}},
		{chat, true, nil},
		{"/v1/responses", false, tokens{llm.OutputTokens: 10}},
		{"/v1beta/models/g:streamGenerateContent", false, tokens{llm.OutputTokens: 12}},
		{"/model/b/converse-stream", false, tokens{llm.OutputTokens: 14}},
		{"/v1/embeddings", true, tokens{llm.OutputTokens: 0}},
		{"/v1/other", false, nil},
	} {
		lim := newLedger(100, 50)
		limited := &llm.Transport{Limiter: lim, Options: llm.Options{IgnoreMaxTokens: c.ignore}, Base: fixed(`{"usage":{"prompt_tokens":1,"completion_tokens":99}}`)}
		r, err := http.NewRequestWithContext(t.Context(), "POST", "http://api.example"+c.path, strings.NewReader(most))
		if err != nil {
			t.Fatal(err)
		}
		resp, err := limited.RoundTrip(r)
		if err != nil {
			t.Fatal(err)
		}
		_, _ = io.ReadAll(resp.Body) // it comes from memory
		if err := limited.Wait(t.Context()); err != nil {
			t.Fatal(err)
		}
		if got := lim.asked[0].Costs; !maps.Equal(got, c.want) || lim.counts()[llm.OutputTokens] != 99 {
			t.Errorf("%s, %v: hints are %v, want %v; %v are booked", c.path, c.ignore, got, c.want, lim.counts())
		}
	}
}

// fixed is an API with one answer.
type fixed string

func (f fixed) RoundTrip(*http.Request) (*http.Response, error) {
	return &http.Response{StatusCode: http.StatusOK, Header: http.Header{}, Body: io.NopCloser(strings.NewReader(string(f)))}, nil
}

// TestModelInPath: some APIs name the model in the path, and with it in any spelling.
func TestModelInPath(t *testing.T) {
	for path, want := range map[string]string{
		"/v1beta/models/gem-1:generateContent":                                            "gem-1",
		"/v1/projects/p/locations/l/publishers/google/models/gem-1:streamGenerateContent": "gem-1",
		"/model/a.claude-v1%3A0/converse":                                                 "a.claude-v1:0",
		"/model/arn%3Aaws%3Abedrock%3Ax%2Fy/invoke":                                       "arn:aws:bedrock:x/y",
		"/openai/deployments/mine/chat/completions":                                       "mine",
		"/openai/deployments/other/../mine/chat/completions":                              "mine",
		"/v1/chat/completions":                                                            "body",
	} {
		lim := newLedger(100, 50)
		r, err := http.NewRequestWithContext(t.Context(), "POST", "http://api.example"+path, strings.NewReader(`{"model":"body"}`))
		if err != nil {
			t.Fatal(err)
		}
		resp, err := (&llm.Transport{Limiter: lim, Base: fixed("")}).RoundTrip(r)
		if err != nil {
			t.Fatal(err)
		}
		_ = resp.Body.Close()
		if got := lim.asked[0].Attributes["model"]; got != want {
			t.Errorf("%s is for model %q, want %q", path, got, want)
		}
	}
}

// TestNotLimited: what uses no tokens passes as it is.
func TestNotLimited(t *testing.T) {
	for _, c := range [][2]string{
		{"GET", "/v1/models"}, {"POST", "/v1/files"}, {"DELETE", "/v1/x"},
		{"POST", "/skip"},
	} {
		for name, open := range doors {
			lim, api := newLedger(0, 1), &recorder{Handler: http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { fmt.Fprint(w, "yes") })}
			d := open(t, api, lim, llm.Options{Skip: func(r *http.Request) bool { return r.URL.Path == "/skip" }})
			r, err := http.NewRequestWithContext(t.Context(), c[0], d.url+c[1], strings.NewReader("anything"))
			if err != nil {
				t.Fatal(err)
			}
			resp, err := d.client.Do(r)
			if err != nil {
				t.Fatal(err)
			}
			body, _ := io.ReadAll(resp.Body) // a lack is seen
			_ = resp.Body.Close()
			if string(body) != "yes" || len(lim.asked) != 0 || len(api.bodies) != 1 || api.bodies[0] != "anything" {
				t.Errorf("%s of %v: %s, sent %q, and the limiter was asked %d times", name, c, body, api.bodies, len(lim.asked))
			}
		}
	}
}

// TestUnits: cached input may be a unit of its own, and one unit may count all.
func TestUnits(t *testing.T) {
	const answer = `{"type":"message","usage":{"input_tokens":10,"cache_read_input_tokens":90,"output_tokens":5}}`
	for _, c := range []struct {
		opt  llm.Options
		want tokens
	}{
		{llm.Options{}, tokens{"input_tokens": 100, "output_tokens": 5}},
		{llm.Options{CachedUnit: "cached"}, tokens{"input_tokens": 10, "cached": 90, "output_tokens": 5}},
		{llm.Options{InputUnit: "all", OutputUnit: "all"}, tokens{"all": 105}},
	} {
		var got llm.Call
		c.opt.Done = func(c llm.Call) { got = c }
		limited := &llm.Transport{Limiter: newLedger(1000, 1), Base: fixed(answer), Options: c.opt}
		r, err := http.NewRequestWithContext(t.Context(), "POST", "http://api.example/v1/messages", strings.NewReader(`{}`))
		if err != nil {
			t.Fatal(err)
		}
		resp, err := limited.RoundTrip(r)
		if err != nil {
			t.Fatal(err)
		}
		_, _ = io.ReadAll(resp.Body) // it comes from memory
		if err := limited.Wait(t.Context()); err != nil {
			t.Fatal(err)
		}
		if !maps.Equal(got.Used, c.want) {
			t.Errorf("%v, want %v", got.Used, c.want)
		}
	}
}

// TestSameID: a call that is sent several times under one id is charged once, also if it fails at first, and one that is denied not at all.
func TestSameID(t *testing.T) {
	lim := newLedger(30, 20)
	d := byTransport(t, new(provider.Provider), lim, llm.Options{ID: func(r *http.Request) string { return r.Header.Get(provider.CallHeader) }})
	for _, model := range []string{"down", "good", "good"} {
		question{name: "same", path: messages, model: model, in: 20, out: 20}.ask(t, d)
		d.ends(t)
	}
	if resp, _ := (question{name: "other", path: messages, model: "good", in: 5, out: 50}).ask(t, d); resp.StatusCode != http.StatusTooManyRequests {
		t.Errorf("status %d", resp.StatusCode)
	}
	d.ends(t)
	if got, want := lim.counts(), (tokens{llm.InputTokens: 20, llm.OutputTokens: 20}); !maps.Equal(got, want) {
		t.Errorf("%v are booked, want %v", got, want)
	}
}

// A node's policies may count only what goes in.
func TestOneUnit(t *testing.T) {
	lim := newLedger(100, 20)
	delete(lim.limits, llm.OutputTokens)
	d := byTransport(t, new(provider.Provider), lim, llm.Options{})
	if resp, body := (question{name: "c", path: messages, model: "good", in: 7, out: 9}).ask(t, d); resp.StatusCode != http.StatusOK {
		t.Errorf("status %d: %s", resp.StatusCode, body)
	}
	if d.ends(t); lim.counts()[llm.InputTokens] != 7 {
		t.Errorf("%v are booked", lim.counts())
	}
}

var _ llm.Limiter = (*ledger)(nil)
