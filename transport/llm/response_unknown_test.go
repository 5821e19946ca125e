package llm_test

import (
	"log/slog"
	"net/http"
	"strings"
	"testing"

	"github.com/drossel-dev/drossel/transport/llm"
)

func TestUnknownUsageMarksTheCharge(t *testing.T) {
	const total = `"total_tokens":100,`
	for _, c := range []struct{ fields, unknown string }{
		{total + `"num_sources_used":3`, "num_sources_used"},
		{total + `"citation_tokens":40`, "citation_tokens"},
		{total + `"advisor":{"input_tokens":40}`, "advisor.input_tokens"},
		{total + `"gpu_hours":0.5`, "gpu_hours"},
		{total + `"generatedImages":1`, "generatedImages"},
		{total + `"video_duration_ms":900`, "video_duration_ms"},
		{total + `"audio_tokens":101`, "audio_tokens"},
		{`"audio_tokens":1`, "audio_tokens"},
		{`"input_tokens_details":{"new_tokens":101}`, "new_tokens"},
		{`"input_tokens_details":{"searches":1}`, "searches"},
		{`"cache_creation":{"ephemeral_24h_input_tokens":9}`, "24h"},
		{`"cacheDetails":[{"ttl":"24h","inputTokens":9}]`, "cacheDetails"},
		{`"inference_geo":"moon"`, "inference_geo"},
		{`"inference_geo":"us","speed":"fast"`, "inference_geo"},

		{fields: `"num_sources_used":0,"gpu_hours":0.0,"new":null,"is_byok":true,"note":"7","inference_geo":"not_available"`},
		{fields: `"input_tokens_details":{"new_tokens":100},"inference_geo":"global"`},
		{fields: total + `"num_cached_tokens":64,"context_details":{"input_tokens":100}`},
		{fields: `"queue_time":1.5,"firstByteLatency":300,"latency_checkpoint":{"engine_tbt_ms":6},"tokens_per_sec":90`},
		{fields: `"cost":2,"cost_in_usd_ticks":4200,"cost_details":{"upstream_inference_cost":2}`},
		{fields: `"raw_prompt_token":553,"model_invocation_token_counts":[{"prompt_tokens_details":[{"tokens":407}]}]`},
		{fields: `"server_tool_use":{"web_fetch_requests":2},"server_side_tool_usage_details":{"mcp_calls":1}`},
	} {
		plain := `{"usage":{"input_tokens":100,"output_tokens":0,` + c.fields + "}}"
		for _, answer := range []string{plain, "data: " + plain + "\n\ndata: [DONE]\n\n"} {
			var log strings.Builder
			g := &llm.Gateway{Limiter: newLedger(10_000, 5)}
			g.Logger = slog.New(slog.NewTextHandler(&log, nil))
			res, call := exchange(t, g, post(messages, thousandTokens), replies(answer))
			if res.Code != http.StatusOK || call.Used[llm.InputTokens] != 100 || call.Used[llm.OutputTokens] != 0 {
				t.Errorf("%s: status %d, charged %v", answer, res.Code, call.Used)
			}
			want := c.unknown != ""
			if call.Estimated != want || call.Usage.Partial != want || !strings.Contains(log.String(), c.unknown) {
				t.Errorf("%s: estimated %v, want %v; log: %s", answer, call.Estimated, want, &log)
			}
		}
	}
}

func TestFailureAfterHostedTool(t *testing.T) {
	for status, isCharged := range map[string]bool{"completed": true, "failed": false} {
		plain := `{"status":"failed","output":[{"type":"web_search_call","status":"` + status + `"}],"usage":null}`
		for _, answer := range []string{plain, `data: {"type":"response.failed","response":` + plain + "}\n\n"} {
			g := &llm.Gateway{Limiter: newLedger(10_000, 5)}
			_, call := exchange(t, g, post("/v1/responses", `{"model":"m","input":"hello"}`), replies(answer))
			if call.Estimated != isCharged || (call.Used[llm.InputTokens] > 0) != isCharged {
				t.Errorf("%s: charged %v, estimated %v", answer, call.Used, call.Estimated)
			}
		}
	}
}
