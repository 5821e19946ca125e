package sim

import (
	"bytes"
	"context"
	"fmt"
	"math"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/drossel-dev/drossel/node"
	"github.com/drossel-dev/drossel/node/nodetest"
	"github.com/drossel-dev/drossel/test/machine"
)

// TestErasedUsageDoesNotReturn checks that an erased customer's usage returns neither from replicas after a
// failover, nor from disks after a full restart, and that no disk has it a few minutes later.
func TestErasedUsageDoesNotReturn(t *testing.T) {
	machine.Sweep(t)
	for _, then := range []string{"the owner is lost", "all nodes leave", "all nodes are killed"} {
		t.Run(then, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				l := newLives(t, 1)
				l.begin("n1", "n2", "n3")
				owner := ""
				for i, p := range durablePolicies {
					owner = l.ask(fmt.Sprint("n", 1+i%3), p, "ann", 400).Node
				}
				time.Sleep(time.Second) // copies and disks have it
				f, err := l.get("n1").ForgetKey(context.Background(), node.KeyToForget{Attribute: "k", Value: "ann"})
				if err != nil {
					t.Fatal(err)
				}
				for _, k := range f.Keys {
					if used := k.Policy != "short" && k.Policy != "window"; k.Counted != used || k.Error != "" {
						t.Errorf("%+v, want counted=%v", k, used)
					}
				}
				time.Sleep(time.Second)
				switch then {
				case "the owner is lost":
					l.disks[owner].fill(true)
					l.crash(owner)
					time.Sleep(10 * time.Second)
				case "all nodes leave":
					for _, name := range []string{"n1", "n2", "n3"} {
						l.leave(name)
					}
					l.begin("n3", "n2", "n1")
				default:
					l.kill()
					l.begin("n3", "n2", "n1")
				}
				asked := l.living()[0].name
				for _, p := range durablePolicies {
					if d := l.ask(asked, p, "ann", 0); d.Remaining != d.Limit || d.Degraded {
						t.Errorf("%s: %+v, want all of it", p, d)
					}
				}
			})
		})
	}
	synctest.Test(t, func(t *testing.T) {
		l := newLives(t, 1)
		l.begin("n1", "n2", "n3")
		l.ask("n1", "month", "ann", 400)
		time.Sleep(time.Second)
		if _, err := l.get("n2").ForgetKey(context.Background(), node.KeyToForget{Policy: "month", Parts: []string{"ann"}}); err != nil {
			t.Fatal(err)
		}
		time.Sleep(4 * time.Minute)
		for name, d := range l.disks {
			isOnlyLabel := func(b node.Batch) bool { return b.Partition > math.MaxUint16 && len(b.Blob) <= 30 }
			isEmptySeal := func(b node.Batch) bool {
				label, ok := bytes.CutSuffix(b.Blob, nodetest.AppendSeal(nil, 0))
				return ok && len(label) <= 30
			}
			batches := slices.DeleteFunc(slices.Clone(d.batches), isEmptySeal)
			if n := len(slices.DeleteFunc(batches, isOnlyLabel)); n > 0 {
				t.Errorf("the disk of %s still has %d batches", name, n)
			}
		}
	})
}
