package llm_test

import (
	"bytes"
	"compress/gzip"
	"errors"
	"fmt"
	"io"
	"maps"
	"net/http"
	"net/http/httptest"
	"runtime"
	"strings"
	"testing"

	"go.uber.org/goleak"

	"github.com/drossel-dev/drossel/test/provider"
	"github.com/drossel-dev/drossel/transport/llm"
)

// TestUnchanged: the caller gets the answer byte by byte.
func TestUnchanged(t *testing.T) {
	for name, open := range doors {
		for _, q := range []question{
			{path: messages, stream: true}, {path: messages}, {path: chat}, {path: chat, stream: true, more: `,"stream_options":{"include_usage":true}`},
		} {
			q.name, q.model, q.in, q.out = "c", "good", 3, 50
			api := new(provider.Provider)
			d := open(t, api, newLedger(1000, 10), llm.Options{})
			direct := httptest.NewRecorder()
			api.ServeHTTP(direct, q.request(t.Context(), new(door)))
			resp, body := q.ask(t, d)
			if body != direct.Body.String() || resp.Header.Get("Content-Type") != direct.Header().Get("Content-Type") {
				t.Errorf("%s of %+v: %v\n%s, want\n%s", name, q, resp.Header, body, direct.Body)
			}
			if says := resp.Header.Get("X-Ratelimit-Limit") == "100"; says != (name == "gateway") {
				t.Errorf("%s: the limit is told: %v", name, says)
			}
		}
	}
}

// packing answers with gzip if that is all that is accepted.
func packing(t *testing.T, next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if accepted := r.Header.Get("Accept-Encoding"); accepted != "gzip" {
			t.Errorf("the server may pack as %q", accepted)
		}
		answer := httptest.NewRecorder()
		next.ServeHTTP(answer, r)
		w.Header().Set("Content-Encoding", "gzip")
		z := gzip.NewWriter(w)
		for line := range bytes.Lines(answer.Body.Bytes()) {
			_, _ = z.Write(line) // a client that hangs up is seen
			_ = z.Flush()
		}
		_ = z.Close()
	})
}

// TestGzipResponse: who asks for an answer that is packed gets it so, in a way that can be read, and nothing is left behind by that.
func TestGzipResponse(t *testing.T) {
	for name, open := range doors {
		t.Run(name, func(t *testing.T) {
			before := goleak.IgnoreCurrent()
			t.Run("", func(t *testing.T) {
				d := open(t, packing(t, new(provider.Provider)), newLedger(1000, 10), llm.Options{})
				r := question{name: "c", path: messages, model: "good", stream: true, in: 3, out: 5}.request(t.Context(), d)
				r.Header.Set("Accept-Encoding", "br, gzip;q=0.5")
				resp, err := d.client.Do(r)
				if err != nil {
					t.Fatal(err)
				}
				defer resp.Body.Close()
				z, err := gzip.NewReader(resp.Body)
				if err != nil {
					t.Fatal(err)
				}
				if text, err := io.ReadAll(z); err != nil || !strings.HasSuffix(string(text), `{"type":"message_stop"}`+"\n\n") {
					t.Errorf("%q, %v", text, err)
				}
				if c := d.ends(t)["c"]; c.Estimated || c.Used[llm.OutputTokens] != 5 {
					t.Errorf("%+v", c)
				}
				d.client.CloseIdleConnections()
			})
			goleak.VerifyNone(t, before)
		})
	}
}

// TestSettlementFails: if the limiter is away at the end, what was reserved counts, and that is told.
func TestSettlementFails(t *testing.T) {
	for name, open := range doors {
		lim, away := newLedger(1000, 10), errors.New("away")
		api := http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			lim.fail(away)
			new(provider.Provider).ServeHTTP(w, r)
		})
		d := open(t, api, lim, llm.Options{})
		question{name: "c", path: messages, model: "good", in: 3, out: 50}.ask(t, d)
		if c := d.ends(t)["c"]; !errors.Is(c.Err, away) || d.stats().NotBooked != 1 {
			t.Errorf("%s: %+v, %+v", name, c, d.stats())
		}
		if lim.expire(); !maps.Equal(lim.counts(), tokens{llm.InputTokens: 3 + framing, llm.OutputTokens: 10}) {
			t.Errorf("%s: %v count", name, lim.counts())
		}
	}
}

// TestDrainingIsBounded: an answer too many is cancelled, while others are read on.
func TestDrainingIsBounded(t *testing.T) {
	for name, open := range doors {
		t.Run(name, func(t *testing.T) {
			gates := map[string]gate{"0": make(gate), "1": make(gate)}
			api := http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
				(&provider.Provider{Pause: gates[r.Header.Get(provider.CallHeader)].pause}).ServeHTTP(w, r)
			})
			d := open(t, api, newLedger(1000, 20), llm.Options{ReadOn: 1})
			for n := range 2 {
				q := question{name: fmt.Sprint(n), path: messages, model: "slow", stream: true, in: 3, out: 30}
				gates[q.name].hangUp(t, d, q)
				for d.stats().ReadOn == 0 && t.Context().Err() == nil {
					runtime.Gosched()
				}
			}
			for d.stats().Estimated == 0 && t.Context().Err() == nil {
				runtime.Gosched()
			}
			close(gates["0"])
			if done := d.ends(t); done["0"].Estimated || !done["1"].Estimated || d.stats().ReadOn != 1 {
				t.Errorf("%+v, %+v", done, d.stats())
			}
		})
	}
}

// TestTrailer: what follows an answer passes too.
func TestTrailer(t *testing.T) {
	for name, open := range doors {
		api := http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
			w.Header().Set("Trailer", "X-End")
			fmt.Fprint(w, "{}")
			w.Header().Set("X-End", "yes")
		})
		if resp, _ := (question{path: messages}).ask(t, open(t, api, newLedger(100, 5), llm.Options{})); resp.Trailer.Get("X-End") != "yes" {
			t.Errorf("%s: the trailer is %v", name, resp.Trailer)
		}
	}
}
