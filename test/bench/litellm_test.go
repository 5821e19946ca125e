package bench

import (
	"flag"
	"fmt"
	"net"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/drossel-dev/drossel/test/provider"
)

const liteLLMVersion = "1.108.22"

var liteLLMEnv = flag.String("litellm", "", "Python environment with LiteLLM's proxy (default: install a temporary one)")

// installLiteLLM returns the program of the pinned version.
func installLiteLLM(b *testing.B) string {
	run := func(program string, args ...string) string {
		out, err := exec.Command(program, args...).CombinedOutput()
		if err != nil {
			b.Fatalf("%s: %v\n%s", program, err, out)
		}
		return strings.TrimSpace(string(out))
	}
	dir := *liteLLMEnv
	if dir == "" {
		wantOthers(b)
		dir = b.TempDir()
		run("python3.14", "-m", "venv", dir) // LiteLLM does not install on Python 3.15
		run(filepath.Join(dir, "bin", "pip"), "install", "--quiet", "litellm[proxy]=="+liteLLMVersion)
	}
	version := run(filepath.Join(dir, "bin", "python"), "-c", "import importlib.metadata as m; print(m.version('litellm'))")
	if version != liteLLMVersion {
		b.Fatalf("%s has LiteLLM %s, want %s", dir, version, liteLLMVersion)
	}
	return filepath.Join(dir, "bin", "litellm")
}

// startLiteLLM starts LiteLLM's proxy in one process, with a master key and without a database.
func startLiteLLM(b *testing.B, upstream, key string) (c *cluster, baseURL string) {
	program, config := installLiteLLM(b), filepath.Join(b.TempDir(), "config.yaml")
	text := fmt.Sprintf(`model_list:
  - model_name: m
    litellm_params: {model: openai/gpt-4o-mini, api_base: %q, api_key: sk-credential-of-the-provider}
general_settings: {master_key: %q}
`, upstream+"/v1", key)
	if err := os.WriteFile(config, []byte(text), 0o600); err != nil {
		b.Fatal(err)
	}
	addr := freeAddrs(b, 1)[0]
	host, port, _ := net.SplitHostPort(addr)
	env := []string{"LITELLM_MODE=PRODUCTION", "LITELLM_LOG=ERROR"}
	for _, data := range []string{"MODEL_COST_MAP", "ANTHROPIC_BETA_HEADERS", "AUTOROUTER_PRESETS", "BLOG_POSTS", "POLICY_TEMPLATES"} {
		env = append(env, "LITELLM_LOCAL_"+data+"=True") // or it downloads them
	}
	d := start(b, program, env, "--config", config, "--host", host, "--port", port, "--num_workers", "1")
	return &cluster{name: "LiteLLM " + liteLLMVersion, daemons: []daemon{d}}, "http://" + addr
}

// BenchmarkLiteLLM compares the daemon with LiteLLM's proxy: the CPU time for a call under load, and the
// time that each adds to the call of a single client.
func BenchmarkLiteLLM(b *testing.B) {
	const callers = 16
	upstream := httptest.NewServer(new(provider.Provider))
	b.Cleanup(upstream.Close)
	keys := []string{"sk-key-of-the-only-customer-0123456789"}
	theirs, theirURL := startLiteLLM(b, upstream.URL, keys[0])
	ours, ourURL := startLLMProxy(b, build(b, "../..", "./cmd/drossel"), upstream.URL, keys, false)
	for _, form := range []string{"plain", "streamed"} {
		systems := []contender{
			askChat(b, ours, ourURL, keys[0], form == "streamed"),
			askChat(b, theirs, theirURL, keys[0], form == "streamed"),
			askChat(b, &cluster{name: "the provider"}, upstream.URL, keys[0], form == "streamed"),
		}
		b.Run(form+"/cpu", func(b *testing.B) {
			all := serveInTurns(b, systems[:2], callers, keys)
			b.ReportMetric(all[0].total().cpuMicros(), "drossel-cpu-µs/call")
			b.ReportMetric(all[1].total().cpuMicros(), "litellm-cpu-µs/call")
			b.ReportMetric(recordCPU(b, "the LLM proxy's CPU for a call, "+form, theirs.name, all[0], all[1]), "drossel/litellm")
		})
		b.Run(form+"/latency", func(b *testing.B) {
			for i := range systems {
				systems[i].every = 100 * time.Millisecond // so that no call waits for work that the previous one deferred
			}
			all := serveInTurns(b, systems, 1, keys)
			our, their := addedLatencies(all[0], all[2]), addedLatencies(all[1], all[2])
			b.ReportMetric(median(our), "drossel-added-ms")
			b.ReportMetric(median(their), "litellm-added-ms")
			record(b, "the LLM proxy's added latency, "+form, theirs.name, " ms", our, their)
		})
	}
}

// serveInTurns warms the systems up, and lets them serve in turns of a second.
func serveInTurns(b *testing.B, systems []contender, callers int, keys []string) []rounds {
	var turns []turn
	for _, s := range systems {
		serve := func() served { return s.serve(b, callers, keys, time.Second) }
		s.serve(b, callers, keys, 5*time.Second) // LiteLLM is slower during its first calls
		turns = append(turns, turn{s.cpu, serve})
	}
	return takeTurns(b, turns, 200*time.Millisecond)
}

// addedLatencies returns for each round how many milliseconds longer the median call took than a direct one.
func addedLatencies(proxied, direct rounds) []float64 {
	added := proxied.latencies(0.5)
	for i, ms := range direct.latencies(0.5) {
		added[i] -= ms
	}
	return added
}
