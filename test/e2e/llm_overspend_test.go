package e2e

import (
	"fmt"
	"io"
	"math"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/tidwall/gjson"

	"github.com/drossel-dev/drossel/test/machine"
)

// A turn is the usage of one call. Its prompt has four bytes for each token.
type turn struct{ prompt, cacheRead, cacheWrite, output int }

// price returns what the turn costs in the starter for agents.
func (u turn) price() float64 {
	uncached := u.prompt - u.cacheRead - u.cacheWrite
	return (5*float64(uncached) + 0.5*float64(u.cacheRead) + 6.25*float64(u.cacheWrite) + 25*float64(u.output)) / 1e6
}

// TestOverspendOfStarter lets a cached conversation be followed by parallel calls that miss the cache. The provider
// answers none of them until as many as fit are open.
func TestOverspendOfStarter(t *testing.T) {
	machine.Sweep(t)
	t.Parallel()
	guideCall := turn{prompt: 200_000, cacheWrite: 200_000, output: 32_000}
	for name, c := range map[string]struct {
		left       float64 // of the budget, after the conversation
		calls, fit int
		call       turn
	}{
		"fresh documents":    {left: 5, calls: 60, fit: 3, call: turn{prompt: 52_000, output: 160}},
		"three of the guide": {left: 5.15, calls: 10, fit: 1, call: guideCall},
		"last of the guide":  {left: 0.20, calls: 10, fit: 1, call: guideCall},
	} {
		t.Run(name, func(t *testing.T) {
			var current atomic.Pointer[turn]
			var open atomic.Int64
			release := make(chan struct{})
			upstream := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
				io.Copy(io.Discard, r.Body)
				u := current.Load()
				if u.cacheRead == 0 {
					open.Add(1)
					select {
					case <-release:
					case <-t.Context().Done():
					}
				}
				w.Header().Set("Content-Type", "application/json")
				fmt.Fprintf(w, `{"type":"message","content":[],"usage":{"input_tokens":%d,"cache_read_input_tokens":%d,`+
					`"cache_creation_input_tokens":%d,"output_tokens":%d}}`,
					u.prompt-u.cacheRead-u.cacheWrite, u.cacheRead, u.cacheWrite, u.output)
			}))
			t.Cleanup(upstream.Close)

			const turns = 12
			cached := turn{prompt: 10_000, cacheRead: 9_900, output: 160}
			starter := run(t, "policy", "init", "--for", "agents", "--out", "-").stdout
			starter = strings.Replace(starter, "200/month", fmt.Sprintf("%.4f/month", turns*cached.price()+c.left), 1)
			flags := proxyFlags(t, upstream.URL, file(t, "key", providerCredential))
			flags[1] = file(t, "limits.yaml", starter) // the value of --policy
			d := startSwift(t, flags...)
			agreed(t, d)
			key := newAPIKey(t, d, "--user", "ann")
			var completed atomic.Int64
			send := func(u turn) {
				body := `{"model":"m","max_tokens":32000,"messages":[{"role":"user","content":"` + strings.Repeat("abc ", u.prompt) + `"}]}`
				res, text := request(t, "127.0.0.1", "POST", "http://"+d.llm+"/ai/v1/messages", body, http.Header{"X-Api-Key": {key}})
				if res.StatusCode == http.StatusOK {
					completed.Add(1)
				} else if message := gjson.Get(text, "error.message").Str; !strings.Contains(message, `"budget"`) {
					t.Errorf("status %d: %s", res.StatusCode, text)
				}
			}

			current.Store(&cached)
			for range turns {
				send(cached)
			}
			if n := completed.Swap(0); n != turns {
				t.Fatalf("%d turns of the conversation have completed, want %d", n, turns)
			}
			current.Store(&c.call)
			var calls sync.WaitGroup
			t.Cleanup(calls.Wait)
			for range c.calls {
				calls.Go(func() { send(c.call) })
			}
			waitFor(t, "the calls that fit", func() bool { return open.Load() >= int64(c.fit) })
			close(release)
			calls.Wait()
			spent := float64(completed.Load()) * c.call.price()
			t.Logf("%d of %d calls spend %.2f of %.2f", completed.Load(), c.calls, spent, c.left)
			if math.Abs(spent-c.left) > c.call.price() {
				t.Error("want a difference of at most one call")
			}
		})
	}
}
