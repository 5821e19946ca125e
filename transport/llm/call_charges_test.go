package llm_test

import (
	"bytes"
	"compress/gzip"
	"compress/zlib"
	"context"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/andybalholm/brotli"
	"github.com/klauspost/compress/zstd"

	"github.com/drossel-dev/drossel/transport/llm"
)

func TestCompressedRequests(t *testing.T) {
	var body bytes.Buffer
	zstdWriter, _ := zstd.NewWriter(&body)
	for coding, w := range map[string]io.WriteCloser{
		"GZIP": gzip.NewWriter(&body), "deflate": zlib.NewWriter(&body), "br": brotli.NewWriter(&body), "zstd": zstdWriter,
	} {
		body.Reset()
		io.WriteString(w, thousandTokens)
		w.Close()
		for excess, want := range []int{http.StatusOK, http.StatusRequestEntityTooLarge} {
			g := &llm.Gateway{Limiter: newLedger(10_000, 5), Options: llm.Options{MaxBody: int64(len(thousandTokens) - excess)}}
			r := post(chat, body.String())
			r.Header.Set("Content-Encoding", coding)
			res, call := exchange(t, g, r, func(w http.ResponseWriter, r *http.Request) {
				io.WriteString(w, r.Header.Get("Content-Encoding"))
				io.Copy(w, r.Body)
			})
			if res.Code != want || (excess == 0 && (res.Body.String() != thousandTokens || call.Model != "m")) {
				t.Errorf("%s: status %d, want %d: %.80s", coding, res.Code, want, res.Body)
			}
		}
	}
}

func TestCancelledCallUsesTenantsCacheShare(t *testing.T) {
	tenant := "acme"
	g := &llm.Gateway{Limiter: limitedBy(t, "p: {key: [], limits: {in_flight: 9, uncached_input_tokens: 1M/day}}")}
	g.Attributes = func(*http.Request) map[string]string { return map[string]string{"tenant": tenant} }
	exchange(t, g, post(chat, thousandTokens),
		replies(`{"usage":{"prompt_tokens":1000,"completion_tokens":5,"prompt_tokens_details":{"cached_tokens":900}}}`))
	done := make(chan llm.Call, 1)
	g.Done = func(c llm.Call) { done <- c }
	for name, want := range map[string]int64{"acme": 100, "globex": 1000} {
		tenant = name
		g.Handler(replies(`data: {"choices":[{"delta":{"content":"a"}}]}`+"\n\n")).
			ServeHTTP(goneWriter{http.Header{}}, post(chat, thousandTokens))
		if c := <-done; c.Used[llm.UncachedInputTokens] != want || c.Used[llm.OutputTokens] != 1000 || !c.Estimated {
			t.Errorf("%s: charged %v, want %d uncached tokens and the minimum output", name, c.Used, want)
		}
	}
}

func TestCountingAndModerationAreLimited(t *testing.T) {
	for _, path := range []string{"/v1/messages/count_tokens", "/v1/moderations", "/v1beta/models/g:countTokens"} {
		g := &llm.Gateway{Limiter: limitedBy(t, `{all: {when: {route: "/*"}, key: [], limits: {requests: 2/day}},
    each: {when: {route: "/*"}, key: [model], limits: {input_tokens: 1/day}}}`)}
		for i, body := range []string{thousandTokens, "{}", "{}"} {
			if w, _ := exchange(t, g, post(path, body), replies(`{"input_tokens":9}`)); w.Code != []int{200, 200, 429}[i] {
				t.Errorf("%s: request %d has status %d: %s", path, i, w.Code, w.Body)
			}
		}
	}
}

func TestUsageOfOnlyOneAnswerIsEstimated(t *testing.T) {
	text := `"` + strings.Repeat("the ", 100) + `"`
	answer := `{"choices":[{"text":` + text + `},{"text":` + text + `}],"usage":{"prompt_tokens":100,"completion_tokens":100}`
	for _, c := range []struct {
		prompt, timings string
		input, output   int64
	}{
		{"[" + text + "," + text + "]", `,"timings":{}`, 200, 200},
		{text + `,"n":2`, `,"timings":{}`, 100, 200},
		{text + `,"n":2`, "", 100, 100},
	} {
		g := &llm.Gateway{Limiter: newLedger(10_000, 5)}
		_, call := exchange(t, g, post("/v1/completions", `{"prompt":`+c.prompt+"}"), replies(answer+c.timings+"}"))
		if call.Used[llm.InputTokens] != c.input || call.Used[llm.OutputTokens] != c.output || call.Estimated != (c.timings != "") {
			t.Errorf("charged %v, estimated: %v; want %d and %d", call.Used, call.Estimated, c.input, c.output)
		}
	}
}

func TestAnswerWithoutContentIsFree(t *testing.T) {
	for answer, isCharged := range map[string]bool{
		"\n \r\n": false, ": keep-alive\n\n: again": false,
		`data: {"choices":[{"delta":{},"finish_reason":"error"}]}` + "\n\ndata: [DONE]\n\n": false,
		": keep-alive\n\n" + `data: {"choices":[{"delta":{"content":"a"}}]}` + "\n\n":       true,
		"\n\n{}": true,
	} {
		g := &llm.Gateway{Limiter: newLedger(10_000, 5)}
		if _, call := exchange(t, g, post(chat, thousandTokens), replies(answer)); call.Used[llm.InputTokens] > 0 != isCharged {
			t.Errorf("%q: charged %v", answer, call.Used)
		}
	}
}

func TestCallThatNeverConnectedIsFree(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, leave := context.WithCancel(t.Context())
		defer leave()
		unreachable := make(chan struct{})
		defer close(unreachable)
		proxy := &httputil.ReverseProxy{
			Rewrite: func(r *httputil.ProxyRequest) { r.Out.URL.Scheme, r.Out.URL.Host = "http", "provider.test" },
			Transport: &http.Transport{DialContext: func(context.Context, string, string) (net.Conn, error) {
				leave()
				<-unreachable
				return nil, net.ErrClosed
			}},
			ErrorHandler: func(w http.ResponseWriter, _ *http.Request, _ error) { w.WriteHeader(http.StatusBadGateway) },
		}
		done := make(chan llm.Call, 1)
		g := &llm.Gateway{Limiter: newLedger(10_000, 5), Options: llm.Options{ReadOn: -1, Done: func(c llm.Call) { done <- c }}}
		g.Handler(proxy).ServeHTTP(httptest.NewRecorder(), post(chat, thousandTokens).WithContext(ctx))
		if c := <-done; c.Used[llm.InputTokens]+c.Used[llm.OutputTokens] != 0 {
			t.Errorf("charged %v", c.Used)
		}
	})
}

func TestCancelledCallAtNewGatewayUsesCacheShare(t *testing.T) {
	limiter := limitedBy(t, "p: {key: [], limits: {in_flight: 9, input_tokens: 1M/h, uncached_input_tokens: 1M/h}}")
	exchange(t, &llm.Gateway{Limiter: limiter}, post(chat, thousandTokens),
		replies(`{"usage":{"prompt_tokens":1000,"completion_tokens":5,"prompt_tokens_details":{"cached_tokens":900}}}`))
	for _, chunk := range []string{
		`{"choices":[{"delta":{"content":"a"}}]}`,
		`{"candidates":[{"content":{"parts":[{"text":"a"}]}}],"usageMetadata":{"promptTokenCount":1000}}`,
	} {
		done := make(chan llm.Call, 1)
		g := &llm.Gateway{Limiter: limiter, Options: llm.Options{Done: func(c llm.Call) { done <- c }}}
		g.Handler(replies("data: "+chunk+"\n\n")).ServeHTTP(goneWriter{http.Header{}}, post(chat, thousandTokens))
		if c := <-done; c.Used[llm.UncachedInputTokens] != 100 || !c.Estimated {
			t.Errorf("%s: charged %v, want an estimate with 100 uncached tokens", chunk, c.Used)
		}
	}
}
