package llm_test

import (
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/drossel-dev/drossel/bucket/policy"
	"github.com/drossel-dev/drossel/node"
	"github.com/drossel-dev/drossel/node/meter"
	"github.com/drossel-dev/drossel/test/machine"
	"github.com/drossel-dev/drossel/test/receiver"
	"github.com/drossel-dev/drossel/transport/llm"
)

const providerPrices = `version: 1
units: [cached]
prices:
  large:
    input_tokens: 3
    output_tokens: 15
    cached: 1
    cache: {read: 0.3, write: 3.75, write_1h: 6}
    above: {200k: {input_tokens: 6}}
    service_tiers: {flex: {input_tokens: 1.5}, us: {input_tokens: 3.3}, fast: {input_tokens: 18}}
  small: {input_tokens: 1, output_tokens: 2}
policies: {chat: {key: [route], limits: {price: 2000/month}, usage: {units: [price]}}}
`

// TestPricedAsServed checks the bill of calls that all ask for the model large.
func TestPricedAsServed(t *testing.T) {
	machine.Sweep(t)
	policies, err := policy.Parse("limits.yaml", []byte(providerPrices))
	if err != nil {
		t.Fatal(err)
	}
	openAI := func(fields string, input, cached int) string {
		return fmt.Sprintf(`{"object": "chat.completion", %s, "usage": {"prompt_tokens": %d, "completion_tokens": 0, `+
			`"prompt_tokens_details": {"cached_tokens": %d}}}`, fields, input, cached)
	}
	for _, c := range []struct{ path, cachedUnit, answer, want string }{
		{messages, "", `{"type": "message", "usage": {"input_tokens": 0, "cache_creation_input_tokens": 100000, "output_tokens": 0}}`, "0.375"},
		{messages, "", `{"type": "message", "usage": {"input_tokens": 1000, "cache_read_input_tokens": 10000, "output_tokens": 100, ` +
			`"cache_creation_input_tokens": 2000, "cache_creation": {"ephemeral_1h_input_tokens": 2000}}}`, "0.0195"},
		{messages, "", `{"usage": {"input_tokens": 1000, "output_tokens": 0, "service_tier": "standard", "inference_geo": "us"}}`, "0.0033"},
		{messages, "", `{"usage": {"input_tokens": 1000, "output_tokens": 0, "speed": "fast", "inference_geo": "us"}}`, "0.018"},
		{"/model/large/converse", "", `{"usage": {"inputTokens": 1000, "outputTokens": 0}, "performanceConfig": {"latency": "optimized"}}`, "0.018"},
		{"/model/large/converse", "", `{"usage": {"inputTokens": 0, "outputTokens": 0, "cacheWriteInputTokens": 3000, ` +
			`"cacheDetails": [{"inputTokens": 1000, "ttl": "1h"}, {"ttl": "5m", "inputTokens": 2000}]}}`, "0.0135"},
		{chat, "", openAI(`"model": "small"`, 1000, 0), "0.001"},
		{chat, "", openAI(`"model": "large-2026-01-15", "service_tier": "flex"`, 1000, 0), "0.0015"},
		{chat, "", openAI(`"model": "large"`, 300_000, 200_000), "0.66"},
		{chat, "cached", openAI(`"model": "large"`, 300_000, 200_000), "0.8"},
		{chat, "", openAI(`"model": "large"`, 1000, 5000), "0.0003"}, // more is cached than there is
	} {
		synctest.Test(t, func(t *testing.T) {
			sink := new(receiver.Sink)
			m, err := meter.Open(meter.Config{Dir: t.TempDir(), Sink: sink})
			if err != nil {
				t.Fatal(err)
			}
			defer m.Close(t.Context())
			limiter, err := node.New(node.Config{Policies: policies, Meter: m})
			if err != nil {
				t.Fatal(err)
			}
			if err := limiter.Start(t.Context()); err != nil {
				t.Fatal(err)
			}
			defer limiter.Close()
			g := &llm.Gateway{Limiter: limiter, Options: llm.Options{CachedUnit: c.cachedUnit}}
			g.Handler(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
				w.Header().Set("Content-Type", "application/json")
				io.WriteString(w, c.answer)
			})).ServeHTTP(httptest.NewRecorder(), httptest.NewRequest(http.MethodPost, c.path,
				strings.NewReader(`{"model": "large", "messages": [{"role": "user", "content": "hi"}]}`)))
			time.Sleep(61 * time.Second)
			if _, bill := sink.Report(t); strings.TrimRight(bill[c.path+" chat price"], "0") != c.want {
				t.Errorf("%s: billed %v, want %s", c.answer, bill, c.want)
			}
		})
	}
}
