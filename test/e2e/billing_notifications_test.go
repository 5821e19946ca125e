package e2e

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/drossel-dev/drossel/node/meter/webhook"
	"github.com/drossel-dev/drossel/test/machine"
	"github.com/drossel-dev/drossel/test/receiver"
)

const notifyPolicies = `{version: 1, policies: {api: {key: [user], limits: [{quota: 100/year, notify: [80%, 100%]}]}}}`

// TestNotificationsSurviveAKill kills a node while the receiver is down and right after a charge. The node has some
// events in its spool then, and others only in its journal.
func TestNotificationsSurviveAKill(t *testing.T) {
	machine.Heavy(t)
	t.Parallel()
	var up atomic.Bool
	to := &receiver.Webhook{Reject: func(w http.ResponseWriter, _ webhook.Event) bool {
		down := !up.Load()
		if down {
			w.WriteHeader(http.StatusServiceUnavailable)
		}
		return down
	}}
	server := httptest.NewServer(to)
	t.Cleanup(server.Close)
	client, disks, secret := newWeb(t), t.TempDir(), file(t, "secret", receiver.WebhookSecret+"\n")
	args := []string{"--policy", file(t, "limits.yaml", notifyPolicies), "--deadline", "5s",
		"--webhook-url", server.URL, "--webhook-secret-file", secret}
	var nodes [3]*daemon
	begin := func(i int, seed *daemon) {
		own := []string{"--name", fmt.Sprint("n", i), "--data-dir", filepath.Join(disks, fmt.Sprint(i))}
		if seed != nil {
			own = append(own, "--join", seed.gossip)
		}
		nodes[i] = startSwift(t, slices.Concat(args, own)...)
	}
	for i := range nodes {
		begin(i, nodes[0])
	}
	agreed(t, nodes[:]...)
	const keys = 12
	spend := func(d *daemon, key string, cost int) answer {
		return client.check(t, d, object{"policy": "api", "key": key, "cost": cost})
	}
	for i := range keys {
		spend(nodes[2], fmt.Sprint("user", i), 80)
	}
	waitFor(t, "the events to be spooled", func() bool {
		return client.metrics(t, nodes[2])[`drossel_notifications_total{state="made"}`] == keys
	})
	last := 0
	for spend(nodes[2], fmt.Sprint("last", last), 0).Node == "n2" { // an owner may lose its last charge
		last++
	}
	spend(nodes[2], fmt.Sprint("last", last), 100)
	nodes[2].kill(t)
	up.Store(true)
	begin(2, nodes[0])
	agreed(t, nodes[:]...)

	// The secret is rotated while the nodes run.
	next := "whsec_" + strings.Repeat("A", 32)
	if err := os.WriteFile(secret, []byte(next+"\n"+receiver.WebhookSecret+"\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	nodes[0].logged(t, secret)
	for i := range keys {
		spend(nodes[i%2], fmt.Sprint("user", i), 20)
		spend(nodes[i%2], fmt.Sprint("user", i), 80) // denied, unless the kill has lost the first charge
	}
	ids := make(map[string]string) // by key and threshold
	waitFor(t, "an event for each key and threshold", func() bool {
		for _, e := range to.Events() {
			name := fmt.Sprint(e.Data.Key, " ", e.Data.Threshold)
			if id, seen := ids[name]; seen && id != e.ID {
				t.Fatalf("%s has the IDs %s and %s", name, id, e.ID)
			}
			ids[name] = e.ID
		}
		return len(ids) == 2*(keys+1)
	})
}

func TestWebhookFlags(t *testing.T) {
	machine.Heavy(t)
	t.Parallel()
	policies, secret := file(t, "limits.yaml", notifyPolicies), file(t, "secret", "hunter2")
	for want, flags := range map[string][]string{
		"needs --webhook-secret-file":      {"--webhook-url", "https://receiver.test"},
		"need --webhook-url":               {"--webhook-secret-file", secret},
		"give --data-dir or --webhook-dir": {"--webhook-url", "https://receiver.test", "--webhook-secret-file", secret},
		"is not base64":                    {"--webhook-url", "https://receiver.test", "--webhook-secret-file", secret, "--webhook-dir", t.TempDir()},
	} {
		run(t, append([]string{"serve", "--policy", policies}, flags...)...).wants(t, 1, want)
	}
	d := start(t, "--policy", policies)
	d.logged(t, "no webhook", "--webhook-url")
	if r := run(t, "doctor", "--addr", d.http); !strings.Contains(r.stdout, "no webhook for the threshold notifications of api") {
		t.Errorf("doctor does not warn: %+v", r)
	}
}

func TestReplayNeedsNoWebhook(t *testing.T) {
	machine.Heavy(t)
	t.Parallel()
	const line = `192.0.2.7 - ann [24/Dec/2026:09:00:00 +0000] "GET / HTTP/1.1" 200 5` + "\n"
	policies := file(t, "limits.yaml", strings.Replace(notifyPolicies, "[user]", "[ip]", 1))
	r := run(t, "replay", file(t, "access.log", strings.Repeat(line, 123)), "--policy", policies)
	if r.wants(t, 0, "192.0.2.7", " 23 "); strings.Contains(r.stdout+r.stderr, "webhook") {
		t.Errorf("a replay sends nothing, and must not ask for a webhook: %+v", r)
	}
}
