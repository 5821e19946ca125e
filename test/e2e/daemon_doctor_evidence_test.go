package e2e

import (
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/drossel-dev/drossel/test/machine"
)

func TestDoctorShowsPolicies(t *testing.T) {
	machine.Sweep(t)
	t.Parallel()
	d := startSwift(t, "--data-dir", t.TempDir(), "--policy", file(t, "limits.yaml", `version: 1
attributes: {ip: {ipv4: 32, ipv6: 64}}
policies:
  all:   {when: {ip: present}, key: [ip], limits: {requests: 15/h}}
  admin: {when: {route: /admin}, key: [ip], limits: {requests: 5/h}}`))
	client := newWeb(t)
	for range 20 {
		client.check(t, d, object{"attributes": object{"ip": "192.0.2.1", "route": "/api/admin"}})
	}
	diagnosed(t, d, 0, `"all" has one key for 20 of 20`,
		"admin   0        0       0     5/h", "all     20       5       1     15/h")
	for range 20 {
		request(t, "127.0.0.1", "POST", "http://"+d.http+"/v1/check", `{"polcy": "all"}`, http.Header{"Content-Type": {"application/json"}})
	}
	diagnosed(t, d, 1, "calls to /v1/check failed", "polcy")
	run(t, "override", "set", "all", "192.0.2.2", "--rate", "1M/h", "--addr", d.http).wants(t, 0)
	client.check(t, d, object{"policy": "all", "key": "192.0.2.2"})
	diagnosed(t, d, 1, "15/h, burst 15 (1 under overrides)")
}

func TestDoctorShowsFailures(t *testing.T) {
	machine.Sweep(t)
	t.Parallel()
	var works atomic.Bool
	sink := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		if !works.Load() {
			w.WriteHeader(http.StatusUnauthorized)
		}
	}))
	t.Cleanup(sink.Close)
	s := setup{policies: "p: {key: [user], usage: true, limits: {requests: 99/h}}", keyOwner: "user: ann"}
	text := strings.Replace(s.policyFile(t), "api_keys: {", "api_keys: {required: true, ", 1)
	d := startSwift(t, "--policy", file(t, "limits.yaml", text), "--data-dir", t.TempDir(),
		"--usage-sink", sink.URL, "--usage-interval", "1s", "--auth-attribute", "api_key=X-Api-Key")
	send := func(header string, times int) {
		for range times {
			request(t, "127.0.0.1", "GET", "http://"+d.http+"/v1/auth", "", http.Header{header: {"private"}})
		}
	}
	send("X-Api-Key", 1)
	send("Authorization", 9)
	diagnosed(t, d, 1, "9 of the last 10 requests were refused", "attempts to deliver usage events failed", "401")
	works.Store(true)
	send("X-Api-Key", 10)
	diagnosed(t, d, 0)
}

// TestDoctorShowsRedisErrors has a Redis that passes the doctor's probe, but decides no check.
func TestDoctorShowsRedisErrors(t *testing.T) {
	t.Parallel()
	redis := newRedis(t)
	redis.start(t)
	d := startSwift(t, "--redis", redis.url(), "--policy",
		file(t, "limits.yaml", "{version: 1, policies: {p: {key: [user], consistency: strict, limits: {requests: 9/h}}}}"))
	diagnosed(t, d, 0)
	redis.say(t, "ACL SETUSER default resetkeys ~drossel:probe")
	for _, key := range []string{"ann", "bob", "eve"} {
		newWeb(t).check(t, d, object{"policy": "p", "key": key})
	}
	diagnosed(t, d, 1, "problem: redis", "NOPERM", "3 by fallbacks")
}

func TestDoctorShowsUpstreamErrors(t *testing.T) {
	t.Parallel()
	provider := httptest.NewServer(http.RedirectHandler("/elsewhere", http.StatusFound))
	t.Cleanup(provider.Close)
	s := setup{policies: "p: {key: [user], limits: {requests: 99/h}}", keyOwner: "user: ann"}
	d := startSwift(t, "--policy", file(t, "limits.yaml", s.policyFile(t)),
		"--llm-proxy", "127.0.0.1:0", "--llm-upstream", "ai="+provider.URL, "--llm-shutdown-delay", "0s")
	for range 3 {
		request(t, "127.0.0.1", "POST", "http://"+d.llm+"/ai/v1/chat/completions", chatRequest("m", false), http.Header{"X-Api-Key": {"private"}})
	}
	diagnosed(t, d, 1, "3 of the last 3 calls to the LLM proxy's upstream ai failed", "answers with a redirect")
}

func TestDoctorNotesOpenUpgrade(t *testing.T) {
	t.Parallel()
	const note = "The upgrade is not finalized"
	d := startSwift(t, "--unfinalized")
	diagnosed(t, d, 0, note)
	run(t, "upgrade", "finalize", "--addr", d.http).wants(t, 0)
	if r := run(t, "doctor", "--addr", d.http); r.code != 0 || strings.Contains(r.stdout, note) {
		t.Errorf("after finalizing: %+v", r)
	}
}
