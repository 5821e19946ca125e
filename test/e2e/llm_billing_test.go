package e2e

import (
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"testing"

	"github.com/tidwall/gjson"

	"github.com/drossel-dev/drossel/test/machine"
	"github.com/drossel-dev/drossel/test/provider"
)

func TestLLMProxyBillsUnlimitedTokens(t *testing.T) {
	machine.Heavy(t)
	t.Parallel()
	upstream := httptest.NewServer(new(provider.Provider))
	t.Cleanup(upstream.Close)
	const policies = `version: 1
api_keys: {}
policies: {chat: {key: [tenant], limits: {total_tokens: 9k/day}, usage: true}}
`
	usage := t.TempDir()
	d := startSwift(t, "--policy", file(t, "limits.yaml", policies), "--deadline", "5s", "--usage-dir", usage,
		"--llm-proxy", "127.0.0.1:0", "--llm-upstream", "ai="+upstream.URL)
	key := newAPIKey(t, d, "--tenant", "acme")
	for _, stream := range []bool{true, false} {
		request(t, "127.0.0.1", "POST", "http://"+d.llm+"/ai/v1/chat/completions", chatRequest("m", stream),
			http.Header{"X-Api-Key": {key}})
	}
	d.terminate(t)
	files, _ := filepath.Glob(filepath.Join(usage, "events", "*.jsonl"))
	bill := run(t, append([]string{"meter", "verify", "--json"}, files...)...)
	bill.wants(t, 0)
	for unit, want := range map[string]int64{"requests": 2, "input_tokens": 6, "output_tokens": 40, "total_tokens": 46} {
		if got := gjson.Get(bill.stdout, `totals.#(unit=="`+unit+`").value`).Int(); got != want {
			t.Errorf("%d %s are billed, want %d: %s", got, unit, want, bill.stdout)
		}
	}
}
