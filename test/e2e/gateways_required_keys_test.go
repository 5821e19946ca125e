package e2e

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/drossel-dev/drossel/bucket/policy"
	"github.com/drossel-dev/drossel/test/machine"
)

const requiredKeys = "{version: 1, api_keys: {required: true}, policies: {api: {key: [tenant], limits: {requests: 1M/s}}}}"

// keysFile returns a CSV file with the keys key0, key1 and so on.
func keysFile(t *testing.T, count int, revoked bool) string {
	text := []byte("hash,tenant,revoked\n")
	for i := range count {
		text = fmt.Appendf(text, "%v,acme,%t\n", policy.HashKey(fmt.Sprint("key", i)), revoked)
	}
	return file(t, "keys.csv", string(text))
}

// countStatuses sends requests with numbered keys until ctx is done. Status 0 stands for an error.
func countStatuses(ctx context.Context, url, prefix string, keys int, gap time.Duration) map[int]int {
	counts := make(map[int]int)
	client := http.Client{Timeout: time.Minute}
	pace := time.Tick(gap)
	for i := 0; ctx.Err() == nil; i++ {
		<-pace
		req, _ := http.NewRequest(http.MethodGet, url, nil)
		req.Header.Set("Authorization", fmt.Sprint("Bearer ", prefix, i%keys))
		status := 0
		if res, err := client.Do(req); err == nil {
			status = res.StatusCode
			io.Copy(io.Discard, res.Body)
			res.Body.Close()
		}
		counts[status]++
	}
	return counts
}

// TestRequiredKeysInRollingRestarts restarts each of three nodes ten times behind nginx.
func TestRequiredKeysInRollingRestarts(t *testing.T) {
	machine.Heavy(t)
	machine.Program(t, "nginx")
	const keys = 200
	disks, policies := t.TempDir(), file(t, "limits.yaml", requiredKeys)
	listeners := []string{freeAddress(t), freeAddress(t), freeAddress(t)}
	nodes := make([]*daemon, len(listeners))
	begin := func(i int) {
		name := fmt.Sprint("n", i)
		flags := []string{
			"--name", name, "--http", listeners[i], "--policy", policies, "--data-dir", filepath.Join(disks, name),
		}
		if seed := nodes[(i+2)%3]; seed != nil {
			flags = append(flags, "--join", seed.gossip)
		}
		nodes[i] = startSwift(t, append(flags, patient...)...)
	}
	for i := range nodes {
		begin(i)
	}
	agreed(t, nodes...)
	run(t, "api-key", "import", keysFile(t, keys, false), "--addr", listeners[0]).wants(t, 0)
	// With max_fails=0, nginx asks a node as soon as it listens again.
	at := gateways["nginx"].run(t, "nginx", listeners[0], newBackend(t).addr,
		"127.0.0.1:7080;", strings.Join(listeners, " max_fails=0; server ")+" max_fails=0;",
		"default open;", "default closed;", "300ms", "50s", "200ms", "50s", "50ms", "50s")

	var valid, madeUp map[int]int
	var clients sync.WaitGroup
	ctx, stop := context.WithCancel(t.Context())
	defer stop()
	clients.Go(func() { valid = countStatuses(ctx, at, "key", keys, 5*time.Millisecond) })
	clients.Go(func() { madeUp = countStatuses(ctx, at, "made-up", keys, 5*time.Millisecond) })
	for i := range 10 * len(nodes) {
		nodes[i%3].terminate(t)
		begin(i % 3)
		agreed(t, nodes...)
	}
	stop()
	clients.Wait()
	t.Logf("statuses of valid keys: %v; of made-up keys: %v", valid, madeUp)
	for want, counts := range map[int]map[int]int{http.StatusOK: valid, http.StatusUnauthorized: madeUp} {
		if len(counts) != 1 || counts[want] == 0 {
			t.Errorf("got the statuses %v, want only %d", counts, want)
		}
	}
}

// failClosed has the changes to the gateways' files that the guide asks for where API keys are required.
var failClosed = []string{
	"default open;", "default closed;", "fail_closed = false", "fail_closed = true", "vars drossel_fail open", "vars drossel_fail closed",
}

// TestGatewaysNeverAdmitAnyKey shows that a shipped file either fails closed, or does not work with required keys.
func TestGatewaysNeverAdmitAnyKey(t *testing.T) {
	machine.Heavy(t)
	eachGateway(t, func(t *testing.T, name string, g gateway) {
		d := startSwift(t, "--policy", file(t, "limits.yaml", requiredKeys))
		run(t, "api-key", "import", keysFile(t, 1, false), "--addr", d.http).wants(t, 0)
		ask := func(at string) int {
			res, _ := request(t, "127.0.0.1", "GET", at, "", http.Header{"X-Api-Key": {"key0"}})
			return res.StatusCode
		}
		shipped := g.run(t, name, d.http, newBackend(t).addr)
		changed := g.run(t, name, d.http, newBackend(t).addr, failClosed...)
		waitFor(t, "the changed file to admit a valid key", func() bool { return ask(changed) == http.StatusOK })
		if ask(shipped) == http.StatusInternalServerError {
			d.logged(t, "X-Drossel-Fail", "--auth-fail open")
			return
		}
		d.kill(t)
		if ask(shipped) == http.StatusOK {
			t.Error("the shipped file works with required keys, and admits requests without a node")
		}
	})
}

func TestGatewaysFailClosed(t *testing.T) {
	machine.Heavy(t)
	eachGateway(t, func(t *testing.T, name string, g gateway) {
		service := newBackend(t)
		at := g.run(t, name, freeAddress(t), service.addr, failClosed...)
		if res, _ := request(t, "127.0.0.1", "GET", at, "", nil); res.StatusCode < 400 || service.served.Load() > 0 {
			t.Errorf("without a node, the status is %d", res.StatusCode)
		}
	})
}

func TestImportKeepsKeysRevoked(t *testing.T) {
	machine.Sweep(t)
	t.Parallel()
	const revoked = 150
	d := startSwift(t, "--policy", file(t, "limits.yaml", requiredKeys))
	load := func(args ...string) result {
		return run(t, append([]string{"api-key", "import", "--addr", d.http}, args...)...)
	}
	load(keysFile(t, revoked+1, false)).wants(t, 0)
	load(keysFile(t, revoked, true)).wants(t, 0)
	all := keysFile(t, revoked+2, false)
	load(all, "--dry-run").wants(t, 1, "1 new, 0 changed, 1 unchanged, 150 refused", "--restore")
	load(all).wants(t, 1, "150 lines were refused")
}

func TestCredentialHeadersAreNotShown(t *testing.T) {
	t.Parallel()
	const token = "private0value"
	d := startSwift(t, append(slices.Clone(patient), "--auth-attribute", "user=X-Auth-Token",
		"--policy", file(t, "limits.yaml", "{version: 1, policies: {api: {key: [user], limits: {requests: 1/h}}}}"))...)
	run(t, "check", "api", token, "--addr", d.http).wants(t, 0)
	res, _ := request(t, "127.0.0.1", "GET", "http://"+d.http+"/v1/auth", "", http.Header{"X-Auth-Token": {token}})
	if res.StatusCode != http.StatusTooManyRequests {
		t.Fatalf("status %d: the header's value has another bucket", res.StatusCode)
	}
	const other = "private1value"
	for range 30 {
		res, _ = request(t, "127.0.0.1", "GET", "http://"+d.http+"/v1/auth", "", http.Header{"X-Auth-Token": {other}})
	}
	for _, args := range [][]string{{"why", res.Header.Get("X-RateLimit-Denial")}, {"top", "--once"}, {"doctor"}} {
		r := run(t, append(args, "--json", "--addr", d.http)...)
		if strings.Contains(r.stdout+d.stderr.String(), other) || !strings.Contains(r.stdout, `"api"`) {
			t.Errorf("%s: %+v", args[0], r)
		}
	}
}

func TestLiftingLimitsWithRequiredKeys(t *testing.T) {
	t.Parallel()
	policies := file(t, "limits.yaml", `{version: 1, api_keys: {required: true}, attributes: {ip: {ipv4: 32}},
  exempt: [{route: /healthz}, {method: OPTIONS}, {ip: 10.0.0.0/8}],
  policies: {api: {key: [tenant], limits: {requests: 1/h}}}}`)
	d := startSwift(t, append(slices.Clone(patient), "--policy", policies)...)
	run(t, "api-key", "import", keysFile(t, 1, false), "--addr", d.http).wants(t, 0)
	for key, want := range map[string]int{"key0": http.StatusOK, "made-up": http.StatusUnauthorized} {
		for range 3 {
			h := http.Header{"Authorization": {key}, "X-Forwarded-For": {"10.0.1.5"}}
			if res, _ := request(t, "127.0.0.1", "GET", "http://"+d.http+"/v1/auth", "", h); res.StatusCode != want {
				t.Errorf("%s from the unlimited network: status %d, want %d", key, res.StatusCode, want)
			}
		}
	}
}
