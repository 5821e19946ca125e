package node_test

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/drossel-dev/drossel/bucket/policy"
	"github.com/drossel-dev/drossel/node"
	"github.com/drossel-dev/drossel/node/internal/history/totals"
	"github.com/drossel-dev/drossel/node/meter"
	"github.com/drossel-dev/drossel/node/overview"
	"github.com/drossel-dev/drossel/ring"
	"github.com/drossel-dev/drossel/test/machine"
	"github.com/drossel-dev/drossel/transport/peer/mem"
	"github.com/drossel-dev/drossel/transport/peer/protocol"
)

const retention = 400 * 24 * time.Hour

func must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

type meteredNode struct {
	*node.Node
	meter *meter.Meter
	dir   string
}

// slowMembers delays the last step of Start, as joining a real cluster does.
type slowMembers struct{ node.Static }

func (m slowMembers) SetState(ctx context.Context, s ring.State) error {
	time.Sleep(2 * time.Second)
	return m.Static.SetState(ctx, s)
}

// startMetered starts the member a or b, or a standalone node if network is nil.
func startMetered(t testing.TB, network *mem.Network, name, dir string, keep time.Duration) meteredNode {
	log := slog.New(slog.DiscardHandler)
	m, err := meter.Open(meter.Config{Dir: dir, History: keep, Logger: log})
	must(t, err)
	set, err := policy.Parse("limits.yaml",
		[]byte("{version: 1, policies: {chat: {key: [tenant], limits: [{rate: 9/s}], usage: true}}}"))
	must(t, err)
	cfg := node.Config{Name: name, Policies: set, Meter: m, Logger: log}
	cfg.Ring.Partitions = 7
	if network != nil {
		cfg.Connect = func(own protocol.Hello, secret []byte) (node.Network, node.Membership) {
			return network.Node(name, own, secret), slowMembers{node.Static{
				{ID: "a", Boot: 1, Peer: "a", State: ring.Active}, {ID: "b", Boot: 1, Peer: "b", State: ring.Active},
			}}
		}
	}
	n, err := node.New(cfg)
	must(t, err)
	must(t, n.Start(t.Context()))
	started := meteredNode{n, m, dir}
	t.Cleanup(started.stop)
	return started
}

func (m meteredNode) stop() {
	m.Close()
	m.meter.Close(context.Background())
}

// spend meters tenths of the currency. A negative amount is a refund.
func (m meteredNode) spend(subject, model string, tenths int64) {
	s := meter.Series{Policy: "chat", Subject: subject, Model: model, Unit: "price", Marks: meter.Marks{Money: true}}
	if tenths < 0 {
		s.Refunds = time.Now().Unix()
	}
	m.meter.Add(&s, max(tenths, -tenths)*1e8)
}

// expect checks this month's total, and that the report is complete unless missing names a gap.
func (m meteredNode) expect(t *testing.T, price, missing string) overview.UsageHistory {
	t.Helper()
	r, err := m.UsageHistory(t.Context(), overview.HistoryQuery{Policy: "chat", By: []string{"day", "model"}})
	if err != nil || r.Total["price"] != price || r.Complete != (missing == "") || !strings.Contains(fmt.Sprint(r.Missing), missing) {
		t.Fatalf("got %+v, %v; want %s, missing %q", r, err, price, missing)
	}
	return r
}

func TestHistoryOfTwoDaysWithDamageAndErasure(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		time.Sleep(24*time.Hour - time.Minute)
		network := new(mem.Network)
		a, b := startMetered(t, network, "a", t.TempDir(), retention), startMetered(t, network, "b", t.TempDir(), retention)
		a.spend("acme", "large", 45)
		b.spend("acme", "large", 18)
		time.Sleep(90 * time.Second)
		a.spend("bolt", "small", 8)
		b.spend("acme", "large", -3)
		time.Sleep(17 * time.Minute)
		const want = "[{2000-01-01  large map[price:6.3] map[]} {2000-01-02  large map[price:-0.3] map[]} " +
			"{2000-01-02  small map[price:0.8] map[]}]"
		if got := fmt.Sprint(b.expect(t, "6.8", "").Rows); got != want {
			t.Errorf("got %s", got)
		}

		files, _ := filepath.Glob(filepath.Join(a.dir, "history", "2000-01-01.*.own"))
		must(t, os.Truncate(files[0], 10))
		a.expect(t, "6.8", "") // from the final copy

		f, err := a.ForgetKey(t.Context(), node.KeyToForget{Attribute: "tenant", Value: "acme"})
		if err != nil || !f.History || len(f.Missing) > 0 {
			t.Errorf("got %+v, %v", f, err)
		}
		files, _ = filepath.Glob(filepath.Join(a.dir, "..", "*", "history", "2000-*"))
		for _, name := range files {
			if text, _ := os.ReadFile(name); strings.Contains(string(text), "acme") || len(files) != 8 {
				t.Errorf("%s, one of %d files, has %s", name, len(files), text)
			}
		}
		a.expect(t, "0.8", "damaged")
	})
}

func TestHistoryAfterLostDisk(t *testing.T) {
	machine.Sweep(t)
	synctest.Test(t, func(t *testing.T) {
		network := new(mem.Network)
		a, b := startMetered(t, network, "a", t.TempDir(), retention), startMetered(t, network, "b", t.TempDir(), retention)
		b.spend("acme", "", 10)
		time.Sleep(61 * time.Minute)
		b.spend("acme", "", 20)
		b.stop()
		a.expect(t, "1", "b it is unreachable")
		f, err := a.ForgetKey(t.Context(), node.KeyToForget{Attribute: "tenant", Value: "bolt"})
		for i := 0; err != nil && i < 40; i++ { // a key that b owns is refused as a whole
			f, err = a.ForgetKey(t.Context(), node.KeyToForget{Attribute: "tenant", Value: fmt.Sprint(i)})
		}
		if f.Missing["b"] == "" || !strings.Contains(fmt.Sprint(f.Stays), "including copies, at b") {
			t.Errorf("got %+v", f)
		}
		startMetered(t, network, "b", t.TempDir(), retention)
		time.Sleep(time.Minute)
		a.expect(t, "1", "b only a copy from")
	})
}

func TestHistoryAfterLostCopies(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		network := new(mem.Network)
		a, b := startMetered(t, network, "a", t.TempDir(), retention), startMetered(t, network, "b", t.TempDir(), retention)
		b.spend("acme", "", 10)
		time.Sleep(20 * time.Second)
		copies := func(m meteredNode) []string {
			names, _ := filepath.Glob(filepath.Join(m.dir, "history", "*.copy"))
			return names
		}

		// Both holders of b's shard lose it, and a new b takes the name.
		a.stop()
		b.stop()
		for _, name := range copies(a) {
			must(t, os.Remove(name))
		}
		a, b = startMetered(t, network, "a", a.dir, retention), startMetered(t, network, "b", t.TempDir(), retention)
		time.Sleep(time.Minute)
		b.expect(t, "", "b no reachable node has its history")

		// A node that returns with an empty disk gets its copies again, however briefly it was away.
		b.stop()
		b = startMetered(t, network, "b", t.TempDir(), retention)
		time.Sleep(15 * time.Second)
		if got := copies(b); len(got) < 2 {
			t.Errorf("b has the copies %q, want those of both processes of a", got)
		}
	})
}

func TestHistoryAcrossRestarts(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		dir := t.TempDir()
		run := func(keep time.Duration, price, missing string) {
			t.Helper()
			m := startMetered(t, nil, "a", dir, keep)
			m.expect(t, price, missing)
			m.spend("acme", "", 10)
			m.stop()
			time.Sleep(72 * time.Hour)
		}
		run(retention, "", "")
		run(retention, "1", "")
		run(0, "", "keeps no history")
		run(retention, "2", "it ran without history 2000-01-04 2000-01-11")
	})
}

type downSink struct{}

func (downSink) Write([]byte) (int, error) { return 0, errors.New("down") }

// The journal of an interval survives a crash just before or after the interval is added.
func TestHistoryAfterCrashAtSpooling(t *testing.T) {
	for _, added := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			dir := t.TempDir()
			m, err := meter.Open(meter.Config{
				Dir: dir, History: retention, Sink: meter.Writer{To: downSink{}}, Logger: slog.New(slog.DiscardHandler),
			})
			must(t, err)
			synctest.Wait()
			meteredNode{meter: m}.spend("acme", "", 10)
			journals, _ := filepath.Glob(filepath.Join(dir, "*.journal"))
			journal, err := os.ReadFile(journals[0])
			must(t, err)
			m.Close(t.Context())
			must(t, os.WriteFile(journals[0], journal, 0o600))
			if shards, _ := filepath.Glob(filepath.Join(dir, "history", "*.own")); !added {
				must(t, os.Remove(shards[0]))
			}
			restarted := startMetered(t, nil, "a", dir, retention)
			time.Sleep(time.Second)
			restarted.expect(t, "1", "")
		})
	}
}

// BenchmarkHistory measures one node at which every customer has used one model, in four units, every day.
func BenchmarkHistory(b *testing.B) {
	heap := func() float64 {
		var stats runtime.MemStats
		runtime.GC()
		runtime.GC()
		runtime.ReadMemStats(&stats)
		return float64(stats.HeapAlloc)
	}
	batch := func(customers, age int) totals.Batch {
		all, at := make(totals.Batch), time.Now().AddDate(0, 0, -age)
		for i := range customers {
			subject := fmt.Sprint("customer-", i)
			for _, u := range [][2]string{{"requests", "30"}, {"input_tokens", "1500000"}, {"output_tokens", "120000"}, {"price", "6.3125"}} {
				all.Add(at, "chat", subject, "large", u[0], u[1])
			}
		}
		return all
	}
	for _, size := range []struct{ customers, days int }{{10_000, 9}, {10_000, 90}, {100_000, 9}} {
		b.Run(fmt.Sprintf("%dx%d", size.customers, size.days), func(b *testing.B) {
			if testing.Short() && size.customers*size.days > 100_000 {
				b.Skip("the smallest size shows that the benchmark works")
			}
			m := startMetered(b, nil, "a", b.TempDir(), retention)
			store, before := m.meter.Totals(), heap()
			for age := range size.days {
				must(b, store.Add("bench", 1, batch(size.customers, age)))
			}
			must(b, store.Finalize("9999"))
			retained, disk := heap()-before, 0.0
			for _, sh := range store.List() {
				disk += float64(sh.Size)
			}
			report := func(b *testing.B, subject string, rows int) {
				q := overview.HistoryQuery{Policy: "chat", From: store.FirstDay(), Subject: subject}
				b.ReportAllocs()
				for b.Loop() {
					if r, err := m.UsageHistory(b.Context(), q); err != nil || len(r.Rows) != rows {
						b.Fatal(len(r.Rows), err)
					}
				}
				b.ReportMetric(disk/1e6, "disk-MB")
				b.ReportMetric(retained/1e3, "retained-KB")
			}
			b.Run("one", func(b *testing.B) { report(b, "customer-4321", 1) })
			b.Run("all", func(b *testing.B) { report(b, "", size.customers) })
			interval := uint64(1)
			b.Run("add1000", func(b *testing.B) {
				for b.Loop() {
					interval++
					must(b, store.Add("bench", interval, batch(1000, 0)))
				}
			})
		})
	}
}

func TestSubjectSeesNothingOfAnEarlierNamesake(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		time.Sleep(24*time.Hour - 5*time.Minute)
		a := startMetered(t, nil, "a", t.TempDir(), retention)
		a.spend("17", "", 45) // a tenant
		time.Sleep(2 * time.Minute)
		set, err := policy.Parse("limits.yaml",
			[]byte("{version: 1, policies: {chat: {key: [user], limits: [{rate: 9/s}], usage: true}}}"))
		must(t, err)
		must(t, a.SetPolicies(set, node.Source{}))
		for _, want := range []string{"", "1"} {
			r, err := a.UsageHistory(t.Context(), overview.RecentHistory("chat", "17", time.Now()))
			if err != nil || r.Total["price"] != want {
				t.Errorf("user 17 sees %+v, %v; want %q", r, err, want)
			}
			time.Sleep(4 * time.Minute)
			a.spend("17", "", 10)
			time.Sleep(2 * time.Minute)
		}
		a.expect(t, "6.5", "")
	})
}
