package sim

import (
	"context"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/drossel-dev/drossel/bucket/policy"
	"github.com/drossel-dev/drossel/node"
	"github.com/drossel-dev/drossel/test/machine"
)

// TestCPUStarvationKeepsQuotas causes repeated takeovers, some without any state, although no process exits. No
// usage may be lost in the end.
func TestCPUStarvationKeepsQuotas(t *testing.T) {
	machine.Heavy(t)
	machine.SkipRace(t) // it takes half a minute there
	for seed := range uint64(max(*manyLives, machine.Seeds(1, 2, 10))) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			withAndWithoutDisks(t, func(t *testing.T, disks bool) {
				l := newQuotas(t, seed, disks)
				l.starve(seed, 15*time.Second)
				time.Sleep(6 * time.Second)
				l.wantUsed("n1", "open", 100)
				l.wantUsed("n1", "closed", 100)
			})
		})
	}
}

// TestOwnerAndReplicaReturn: two nodes are away while the others take over and admit more.
func TestOwnerAndReplicaReturn(t *testing.T) {
	machine.Sweep(t)
	withAndWithoutDisks(t, func(t *testing.T, disks bool) {
		l := newQuotas(t, 1, disks)
		l.useAll("n1", "open", 7) // too late for most replicas
		heal := l.cut("n4", "n5")
		time.Sleep(4 * time.Second)
		l.useAll("n1", "open", 20)
		heal()
		time.Sleep(5 * time.Second)
		l.wantUsed("n2", "open", 127)
		l.wantUsed("n2", "closed", 100)
	})
}

// TestMergeFromReturningDisks crashes two nodes, and restarts them with their disks after the others have
// admitted more.
func TestMergeFromReturningDisks(t *testing.T) {
	machine.Sweep(t)
	synctest.Test(t, func(t *testing.T) {
		l := newQuotas(t, 2, true)
		l.crashNow("n4", "n5")
		time.Sleep(4 * time.Second)
		l.useAll("n1", "open", 20)
		l.start("n5")
		time.Sleep(4 * time.Second)
		l.wantUsed("n2", "open", 120) // n5 had been the owner or the replica
		l.wantUsed("n2", "closed", 100)
		l.start("n4")
		time.Sleep(4 * time.Second)
		l.wantUsed("n2", "open", 120)
	})
}

// TestMergeKeepsUsageOfBothSides checks that both sides of a partition that lasts longer than Heal admit
// requests, and that the usage of both is kept.
func TestMergeKeepsUsageOfBothSides(t *testing.T) {
	machine.Sweep(t)
	for _, disks := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			l := newQuotas(t, 3, disks)
			heal := l.cut("n4", "n5")
			time.Sleep(quotaHeal + 10*time.Second)
			l.useAll("n1", "open", 20)
			l.useAll("n4", "open", 3)
			heal()
			time.Sleep(10 * time.Second)
			l.wantUsed("n2", "open", 123)
			l.wantUsed("n2", "closed", 100)
		})
	}
}

// TestMergeKeepsRefunds: neither a refund just before a takeover nor one after it is undone.
func TestMergeKeepsRefunds(t *testing.T) {
	machine.Sweep(t)
	synctest.Test(t, func(t *testing.T) {
		l := newQuotas(t, 4, true)
		refund := func(tokens int64) {
			var all sync.WaitGroup
			for i := range quotaKeys {
				all.Go(func() {
					req := policy.Request{Policy: "open", Key: fmt.Sprint("k", i), Cost: tokens, Refund: true}
					if d, err := l.get("n1").Check(context.Background(), req); err != nil || d.Degraded {
						t.Errorf("refund: %+v, %v", d, err)
					}
				})
			}
			all.Wait()
		}
		refund(10)
		heal := l.cut("n4", "n5") // some keys are taken over from a replica, and some from nothing
		time.Sleep(3 * time.Second)
		refund(30)
		heal()
		time.Sleep(5 * time.Second)
		l.wantUsed("n2", "open", 60)
	})
}

// TestRecoveryLogsWhatItWaitsFor: the log must not ask an operator to start the node that writes it.
func TestRecoveryLogsWhatItWaitsFor(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var log strings.Builder
		logger := slog.New(slog.NewTextHandler(&log, nil))
		l := newQuotasAt(t, 1, fiveNodes[:3], func(c *node.Config) { c.Logger = logger })
		l.kill()
		l.begin("n1")
		l.kill()
		synctest.Wait()
		if got := log.String(); strings.Contains(got, "start n1") || !strings.Contains(got, "waiting for the other nodes' disks") {
			t.Errorf("want a wait for the other disks:\n%s", got)
		}
	})
}

// TestMergeKeepsResets: keys are reset while their former owners and replicas are away.
func TestMergeKeepsResets(t *testing.T) {
	machine.Sweep(t)
	synctest.Test(t, func(t *testing.T) {
		l := newQuotas(t, 5, true)
		heal := l.cut("n4", "n5")
		time.Sleep(4 * time.Second)
		for _, name := range []string{"n4", "n5"} { // erasing a key removes its override, so the settings must be known
			if err := l.get("n2").ForgetMember(name); err != nil {
				t.Fatal(err)
			}
		}
		time.Sleep(2 * time.Second)
		for i := range quotaKeys {
			f, err := l.get("n2").ForgetKey(context.Background(), node.KeyToForget{Policy: "open", Parts: []string{fmt.Sprint("k", i)}})
			if err != nil || f.Keys[0].Error != "" {
				t.Fatalf("%+v, %v", f, err)
			}
		}
		l.useAll("n1", "open", 20)
		heal()
		time.Sleep(5 * time.Second)
		l.wantUsed("n2", "open", 20)
	})
}

// TestMergeCountsRepeatsOnce: reservations and requests with an ID reach both the former owner and the new
// one, whether that has a replica or not.
func TestMergeCountsRepeatsOnce(t *testing.T) {
	machine.Sweep(t)
	for _, away := range [][]string{{"n5"}, {"n4", "n5"}} {
		synctest.Test(t, func(t *testing.T) {
			l, ctx := newQuotas(t, 7, true), context.Background()
			n, open := l.get("n1"), make([]string, quotaKeys)
			each := func(do func(i int, key string) error) {
				var all sync.WaitGroup
				for i := range quotaKeys {
					all.Go(func() {
						if err := do(i, fmt.Sprint("k", i)); err != nil {
							t.Error(err)
						}
					})
				}
				all.Wait()
			}
			reserve := func(i int, key string) error {
				req := policy.Request{Policy: "llm", Key: key, Costs: map[string]int64{"tokens": 50}}
				r, err := n.Reserve(ctx, policy.ReserveRequest{Request: req, Begin: true, Life: time.Minute})
				open[i] = r.ID
				return err
			}
			settle := func(i int, _ string) error {
				_, err := n.Settle(ctx, open[i], map[string]int64{"tokens": 30})
				return err
			}
			check := func(_ int, key string) error {
				_, err := n.Check(ctx, policy.Request{Policy: "open", Key: key, Cost: 5, ID: key})
				return err
			}
			each(reserve)
			time.Sleep(time.Second)
			each(settle)
			each(reserve)
			each(check)
			heal := l.cut(away...)
			time.Sleep(3 * time.Second)
			each(check)
			heal()
			time.Sleep(5 * time.Second)
			each(settle)
			l.wantUsed("n2", "llm", 60)
			l.wantUsed("n2", "open", 105)
		})
	}
}

// TestIncompletePartitionsFailClosed: where owner and replica are both missing, limits with
// on_unreachable: deny admit nothing, at any node, until one of three things happens.
func TestIncompletePartitionsFailClosed(t *testing.T) {
	machine.Heavy(t)
	for until, end := range map[string]func(l *lives){
		"the state arrives": func(l *lives) { l.start("n4") },
		"Heal has passed":   func(l *lives) { time.Sleep(quotaHeal) },
		"they are forgotten": func(l *lives) {
			for _, name := range []string{"n4", "n5"} {
				if err := l.get("n2").ForgetMember(name); err != nil {
					l.t.Error(err)
				}
			}
		},
	} {
		t.Run(until, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				l := newQuotas(t, 6, true)
				l.crashNow("n4", "n5")
				time.Sleep(4 * time.Second)
				l.useAll("n1", "open", 1)
				stayClosed := func(nodes ...string) {
					for _, at := range nodes {
						all := l.askAll(at, "closed", 901)
						if i := slices.IndexFunc(all, func(d policy.Decision) bool { return d.Allowed }); i >= 0 {
							t.Fatalf("k%d gets a second quota at %s: %+v", i, at, all[i])
						}
						closed := len(slices.DeleteFunc(all, func(d policy.Decision) bool { return !d.Degraded }))
						if closed == 0 || closed > quotaKeys/4 {
							t.Errorf("%d of %d keys fail closed at %s, want about a tenth", closed, quotaKeys, at)
						}
					}
				}
				stayClosed("n1", "n2", "n3")
				l.disks["n6"] = new(groupDisk)
				l.start("n6") // partitions move
				time.Sleep(9 * time.Second)
				stayClosed("n1", "n6") // n4 and n5 are no longer listed
				end(l)
				time.Sleep(3 * time.Second)
				l.useAll("n3", "closed", 1)
			})
		})
	}
}
