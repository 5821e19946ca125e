package e2e

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/drossel-dev/drossel/node/overview"
	"github.com/drossel-dev/drossel/test/machine"
	"github.com/drossel-dev/drossel/test/provider"
)

const creditPolicies = `version: 1
api_keys: {}
policies:
  prepaid: {key: [tenant], limits: {output_tokens: {credits: 0}}}
`

// postTo returns the status 0 if the node does not answer completely.
func postTo(ctx context.Context, url, bearer, body string) (status int, answer []byte) {
	req, _ := http.NewRequestWithContext(ctx, http.MethodPost, url, strings.NewReader(body))
	req.Header.Set("Content-Type", "application/json")
	req.Header.Set("Authorization", "Bearer "+bearer)
	res, err := http.DefaultClient.Do(req)
	if err != nil {
		return 0, nil
	}
	defer res.Body.Close()
	if answer, err = io.ReadAll(res.Body); err != nil {
		return 0, nil
	}
	return res.StatusCode, answer
}

// TestCreditsSurviveAKill sends each top-up to two nodes at once while calls stream through both, and kills
// the third, which owns the balance.
func TestCreditsSurviveAKill(t *testing.T) {
	machine.Heavy(t)
	t.Parallel()
	upstream := httptest.NewServer(new(provider.Provider))
	t.Cleanup(upstream.Close)
	args := proxyFlags(t, upstream.URL, file(t, "key", providerCredential), "--policy", file(t, "p.yaml", creditPolicies))
	disks, nodes := t.TempDir(), make([]*daemon, 3)
	for i := range nodes {
		own := []string{"--name", fmt.Sprint("n", i), "--data-dir", filepath.Join(disks, fmt.Sprint(i))}
		if i > 0 {
			own = append(own, "--join", nodes[0].gossip)
		}
		nodes[i] = startSwift(t, slices.Concat(args, own)...)
	}
	agreed(t, nodes...)
	at := func(args ...string) result { return run(t, append(args, "--addr", nodes[0].http)...) }
	key := newAPIKey(t, nodes[0], "--tenant", "acme")
	at("token", "new", "operator", "--role", "admin").wants(t, 0)
	token := strings.TrimSpace(at("token", "new", "backend", "--role", "customers").stdout)
	if res, body := chatThrough(t, nodes[1], key); res.StatusCode != http.StatusTooManyRequests ||
		res.Header.Get("X-Should-Retry") != "false" || res.Header.Get("Retry-After") != "" || !strings.Contains(body, "prepaid") {
		t.Fatalf("without credits: %s %v %s", res.Status, res.Header, body)
	}
	at("credit", "add", "prepaid", "acme", "1000000", "--id", "first").wants(t, 0, "added 1000000; balance 1000000")
	at("credit", "add", "prepaid", "acme", "1000000", "--id", "first").wants(t, 0, "already added; balance 1000000")
	at("credit", "add", "prepaid", "acme", "5", "--id", "first").wants(t, 1, "another amount")
	renamed := file(t, "renamed.yaml", strings.Replace(creditPolicies, "prepaid", "other", 1))
	at("policy", "apply", renamed, "--dry-run").wants(t, 0, "balances", "formerly: prepaid")
	decided := at("check", "prepaid", "acme", "--json").stdout
	owner := slices.IndexFunc([]string{`"n0"`, `"n1"`, `"n2"`}, func(name string) bool { return strings.Contains(decided, name) })
	if owner < 0 {
		t.Fatalf("no node has decided: %s", decided)
	}
	nodes[2], nodes[owner] = nodes[owner], nodes[2]

	ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
	var wg sync.WaitGroup
	defer wg.Wait()
	defer cancel()
	topUp := func(d *daemon, id int) {
		body := fmt.Sprintf(`{"policy": "prepaid", "key": "acme", "amount": 100, "id": "pay_%d"}`, id)
		status, answer := http.StatusServiceUnavailable, []byte(nil)
		for status == http.StatusServiceUnavailable {
			status, answer = postTo(ctx, "http://"+d.http+"/v1/credits", token, body)
		}
		if status != http.StatusOK {
			t.Errorf("top-up %d: %d %s", id, status, answer)
		}
	}
	var streamed, confirmed, replicated atomic.Int64
	stream := func(d *daemon) {
		if status, _ := postTo(ctx, "http://"+d.llm+"/ai/v1/chat/completions", key, chatRequest("m", true)); status == http.StatusOK {
			streamed.Add(1)
		}
	}
	usage := func() (granted, used int64) {
		var u overview.KeyUsage
		if json.Unmarshal([]byte(at("usage", "prepaid", "acme", "--json").stdout), &u) == nil {
			granted, _ = u.Limits[0].Limit.Int64()
			used, _ = u.Limits[0].Used.Int64()
		}
		return granted, used
	}
	const workers, rounds, tokensPerCall = 4, 7, 20 // fewer IDs than a key remembers
	for i := range 2 * workers {
		wg.Go(func() {
			for round := range rounds {
				stream(nodes[i%2])
				before := streamed.Load()
				topUp(nodes[i%2], i/2*rounds+round)
				if confirmed.Add(1) == 2*workers {
					replicated.Store(before)
				}
			}
		})
	}
	waitFor(t, "some top-ups", func() bool { return confirmed.Load() >= 2*workers })
	nodes[2].kill(t)
	// A top-up takes its key's bucket to the replica. Only later calls, and the running ones, may be missing.
	atRisk := streamed.Load() - replicated.Load() + 2*workers
	wg.Wait()
	waitFor(t, "each top-up once, and the usage within its bound", func() bool {
		granted, used := usage()
		t.Logf("granted %d, used %d by %d calls, of which %d were at risk", granted, used, streamed.Load(), atRisk)
		return granted == 1_000_000+100*workers*rounds &&
			used <= streamed.Load()*tokensPerCall && used >= max(streamed.Load()-atRisk, 1)*tokensPerCall
	})
}

// TestPaymentIDsSurviveMovesAndRestores takes an entry with 1,000 IDs through a handoff, forwarded checks,
// a crash and a backup.
func TestPaymentIDsSurviveMovesAndRestores(t *testing.T) {
	machine.Heavy(t)
	t.Parallel()
	disks := t.TempDir()
	policies := file(t, "p.yaml", "{version: 1, policies: {prepaid: {key: [tenant], limits: {requests: {credits: 0}}}}}")
	begin := func(name string, more ...string) *daemon {
		return startSwift(t, append(more, "--policy", policies, "--deadline", "5s", "--name", name,
			"--data-dir", filepath.Join(disks, name))...)
	}
	pay := func(d *daemon, id int, want string) {
		t.Helper()
		body := fmt.Sprintf(`{"policy": "prepaid", "key": "acme", "amount": "1000000000000", "id": "pay_%d"}`, id)
		status, answer := http.StatusServiceUnavailable, []byte(nil)
		waitFor(t, "a top-up", func() bool {
			status, answer = postTo(t.Context(), "http://"+d.http+"/v1/credits", "", body)
			return status != http.StatusServiceUnavailable
		})
		if !strings.Contains(string(answer), want) {
			t.Fatalf("top-up %d: %d %s, want %s", id, status, answer, want)
		}
	}
	first := begin("n0")
	for id := range 1000 {
		pay(first, id, `"repeated":false`)
	}
	const unchanged = `"granted":"1000000000000000"`
	nodes := []*daemon{first, begin("n1", "--join", first.gossip), begin("n2", "--join", first.gossip)}
	agreed(t, nodes...)
	for i, d := range nodes {
		run(t, "check", "prepaid", "acme", "--addr", d.http).wants(t, 0)
		pay(d, i, unchanged)
	}
	first.kill(t)
	pay(nodes[1], 0, unchanged)
	backup := filepath.Join(t.TempDir(), "backup")
	run(t, "state", "backup", backup, "--addr", nodes[2].http).wants(t, 0)
	run(t, "state", "import", backup, filepath.Join(disks, "restored")).wants(t, 0)
	restored := begin("restored")
	pay(restored, 0, unchanged)
	pay(restored, 999, unchanged)
}

func TestResetSaysThatItKeepsCredits(t *testing.T) {
	machine.Sweep(t)
	t.Parallel()
	d := startSwift(t, "--deadline", "20s", "--data-dir", t.TempDir(), "--policy",
		file(t, "p.yaml", "{version: 1, policies: {prepaid: {key: [tenant], limits: {requests: {credits: 10}}}}}"))
	run(t, "check", "prepaid", "acme", "--addr", d.http).wants(t, 0)
	run(t, "reset", "prepaid", "acme", "--addr", d.http).wants(t, 1, "a reset keeps credits")
	run(t, "reset", "prepaid", "--attr", "tenant=acme", "--addr", d.http).wants(t, 1, "a reset keeps credits")
	run(t, "reset", "prepaid", "acne", "--addr", d.http).wants(t, 1, "spelling")
}
