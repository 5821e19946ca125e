package e2e

import (
	"bytes"
	"encoding/json"
	"fmt"
	"maps"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kfake"

	"github.com/drossel-dev/drossel/bucket/policy"
	"github.com/drossel-dev/drossel/test/machine"
	"github.com/drossel-dev/drossel/test/receiver"
)

// TestBilledAsAdmitted restarts three nodes one by one while they lend each other tokens, and while their receiver fails now and then.
func TestBilledAsAdmitted(t *testing.T) {
	machine.Heavy(t)
	t.Parallel()
	to := &receiver.Server{Fault: func(request int) receiver.Fault {
		if request%2 == 0 || request > 16 {
			return receiver.None
		}
		return receiver.Fault(1 + request/2%int(receiver.Redirect))
	}}
	server := httptest.NewServer(to)
	t.Cleanup(server.Close)
	client, disks := newWeb(t), t.TempDir()
	args := []string{"--policy", file(t, "limits.yaml", usagePolicies), "--deadline", "5s", "--usage-interval", "1s",
		"--usage-sink", server.URL + receiver.OpenMeter, "--usage-token-file", file(t, "token", "\ufeff"+receiver.Token+"\r\n")}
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
	admitted := make(map[string]int)
	for i := range nodes {
		agreed(t, nodes[:]...)
		leased, denied := false, false
		waitFor(t, "checks to be decided by leases, and denied", func() bool {
			for _, d := range nodes {
				var out struct{ Results []struct{ Decision answer } }
				checks := slices.Repeat([]object{ask("ann"), ask("bob")}, 50)
				if _, err := client.post(t.Context(), "http://"+d.http+"/v1/check_batch", object{"checks": checks}, &out); err != nil {
					t.Fatal(err)
				}
				for j, r := range out.Results {
					if leased, denied = leased || r.Decision.DecidedBy == "lease", denied || !r.Decision.Allowed; r.Decision.Allowed {
						admitted[fmt.Sprint(checks[j]["key"], " api_requests")]++
					}
				}
			}
			return leased && denied
		})
		nodes[i].terminate(t)
		begin(i, nodes[(i+1)%3])
	}
	t.Logf("admitted: %v", admitted)
	waitFor(t, "the receiver to have what was admitted", func() bool {
		billed, changed := to.Totals()
		return changed == nil && maps.EqualFunc(billed, admitted, func(b string, a int) bool { return b == fmt.Sprint(a) })
	})
}

func TestUsageAfterKill(t *testing.T) {
	machine.Sweep(t)
	t.Parallel()
	client, dir := newWeb(t), t.TempDir()
	args := []string{"--policy", file(t, "limits.yaml", usagePolicies), "--usage-dir", dir, "--usage-interval", "15m"}
	d := start(t, args...)
	var reserved struct{ ID string }
	client.post(t.Context(), "http://"+d.http+"/v1/reserve", object{"policy": "exact", "key": "bob", "begin": true}, &reserved)
	for range 30 {
		client.check(t, d, object{"policy": "exact", "key": "ann", "cost": 3})
	}
	run(t, "usage", "exact", "ann", "--addr", d.http).wants(t, 0, "RENEWS", " 90 ", "1000000")
	run(t, "usage", "exakt", "ann", "--addr", d.http).wants(t, 1, "exact")
	client.check(t, d, object{"policy": "api", "key": "ann", "cost": 40})
	waitFor(t, "a checkpoint without credit", func() bool {
		journals, _ := filepath.Glob(filepath.Join(dir, "*.journal"))
		return slices.ContainsFunc(journals, func(name string) bool {
			text, _ := os.ReadFile(name)
			return bytes.Contains(text, []byte(`"Most":40}`))
		})
	})
	d.kill(t)

	d = start(t, args...)
	client.post(t.Context(), "http://"+d.http+"/v1/settle", object{"id": reserved.ID, "used": object{"tokens": 12}, "estimated": true}, new(object))
	waitFor(t, "the settlement to count", func() bool { return client.metrics(t, d)["drossel_usage_waiting_requests"] == 0 })
	verified(t, d, dir).wants(t, 0, `"repeats":0`, `"missing":[]`, `"subject":"ann","policy":"api","unit":"requests","value":"40"`,
		`"subject":"ann","policy":"exact","unit":"requests","value":"90"`, `"subject":"bob","policy":"exact","unit":"tokens","value":"12","estimated":"12"`)
}

func TestUsageOnFullDisk(t *testing.T) {
	machine.Heavy(t)
	t.Parallel()
	client, dir := newWeb(t), smallDisk(t)
	d := start(t, "--policy", file(t, "limits.yaml", usagePolicies), "--usage-dir", dir, "--usage-interval", "1s")
	admitted := make(map[string]int)
	both := func() (exact bool) {
		for _, name := range []string{"api", "exact"} {
			if exact = client.check(t, d, object{"policy": name, "key": "ann"}).Allowed; exact {
				admitted[name]++
			} else if name == "api" {
				t.Fatal("a policy whose usage is not exact denies")
			}
		}
		return exact
	}
	both()
	ballast := filepath.Join(dir, "ballast")
	waitFor(t, "exact usage to be denied", func() bool {
		exec.Command("dd", "if=/dev/zero", "of="+ballast, "bs=4096", "oflag=append", "conv=notrunc").Run() // it ends when there is no space left
		return !both() && client.metrics(t, d)["drossel_usage_spool_full"] == 1
	})
	d.logged(t, "usage can't be written to disk")
	if err := os.Remove(ballast); err != nil {
		t.Fatal(err)
	}
	waitFor(t, "exact usage to be admitted again", both)
	r := verified(t, d, dir)
	for name, n := range admitted {
		r.wants(t, 0, `"repeats":0`, fmt.Sprintf(`"policy":%q,"unit":"requests","value":"%d"`, name, n))
	}
}

func TestUsageLeavesRoomOnItsDisk(t *testing.T) {
	machine.Heavy(t)
	t.Parallel()
	client, dir := newWeb(t), smallDisk(t)
	d := start(t, "--policy", file(t, "limits.yaml", usagePolicies), "--usage-dir", dir, "--usage-interval", "1s")
	if err := os.WriteFile(filepath.Join(dir, "ballast"), make([]byte, 900<<10), 0o600); err != nil {
		t.Fatal(err)
	}
	waitFor(t, "usage to stop at the reserve", func() bool {
		client.check(t, d, object{"policy": "api", "key": "ann"})
		return client.metrics(t, d)["drossel_usage_spool_full"] == 1
	})
	d.logged(t, "kept for counts and settings")
}

func TestUsageSinks(t *testing.T) {
	machine.Heavy(t)
	t.Parallel()
	client := newWeb(t)
	args := []string{"--policy", file(t, "limits.yaml", usagePolicies), "--usage-dir", t.TempDir(), "--usage-interval", "1s"}
	broker, err := kfake.NewCluster(kfake.NumBrokers(1), kfake.SeedTopics(1, "usage"), kfake.EnableSASL(), kfake.Superuser("PLAIN", "ann", "hush"))
	if err != nil {
		t.Fatal(err)
	}
	defer broker.Close()
	d := start(t, append(args, "--usage-sink", "kafka://ann@"+broker.ListenAddrs()[0]+"/usage", "--usage-token-file", file(t, "password", "hush\n"))...)
	client.check(t, d, ask("ann"))
	waitFor(t, "Kafka to confirm", func() bool { return client.metrics(t, d)[`drossel_usage_events_total{state="delivered"}`] == 1 })
	d.terminate(t)

	d = launch(t, command{}, append(args, "--usage-sink", "stdout", "--gossip", "127.0.0.1:0", "--grpc", "", "--http", "127.0.0.1:0")...)
	d.http = strings.Fields(d.logged(t, "http   127."))[1]
	client.check(t, d, ask("ann"))
	d.terminate(t)
	if text := d.stdout.String(); !json.Valid([]byte(text)) || !strings.Contains(text, "api_"+policy.Requests) {
		t.Errorf("standard output has %q, want one event", text)
	}

	run(t, "serve", "--usage-sink", "stdout").wants(t, 1, "--data-dir or --usage-dir")
	run(t, "serve", "--usage-sink", "s3://bucket", "--usage-dir", t.TempDir()).wants(t, 1, "want file, file:DIR")
}

// TestMeterVerify reads events as editors and other programs leave them.
func TestMeterVerify(t *testing.T) {
	machine.Heavy(t)
	t.Parallel()
	event := func(batch, index, size int, value string) string {
		return fmt.Sprintf(`{"id":"1.a.b.%d.%d","subject":"ann","time":"2026-11-%02dT00:00:00Z","data":{"value":%q,"policy":"p","unit":"price","batch_size":%d}}`+"\r\n",
			batch, index, batch, value, size)
	}
	verify := func(text string, flags ...string) result {
		return run(t, append([]string{"meter", "verify", file(t, "events.jsonl", text)}, flags...)...)
	}
	whole := "\ufeff" + event(2, 1, 1, "0.1") + "\r\n" + event(1, 2, 2, "0.2") + event(1, 1, 2, "-0.05") + event(2, 1, 1, "0.1")
	verify(whole).wants(t, 0, "0.250000000", "events: 3; duplicates ignored: 1")
	verify(whole, "--until", "2026-11-02").wants(t, 0, "0.150000000")
	verify(whole, "--from", "2026-11-02").wants(t, 0, "0.100000000")
	verify(whole+event(2, 1, 1, "7")+event(5, 1, 3, "1")).wants(t, 1, "changed: two events have the ID 1.a.b.2.1", "between batch 2 and batch 5", "2 of 3 events of batch 5")
	verify(whole+"hello\n").wants(t, 2, "events.jsonl:6: not a usage event")
}

// TestDryRunsDoNotMeter checks that commands which only try out policies record no usage, and deny nothing for
// lack of a meter.
func TestDryRunsDoNotMeter(t *testing.T) {
	machine.Heavy(t)
	t.Parallel()
	limits := file(t, "limits.yaml", "{version: 1, policies: {api: {key: [ip], limits: [{rate: 2/h}], usage: {exact: true}}}}")
	log := file(t, "access.log", strings.Repeat(`192.0.2.1 - - [01/Mar/2026:09:00:03 +0000] "GET / HTTP/1.1" 200 5`+"\n", 3))
	run(t, "replay", log, "--policy", limits, "--json").wants(t, 0, `"admitted":2`)
}
