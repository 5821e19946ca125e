package e2e

import (
	"slices"
	"testing"

	"github.com/drossel-dev/drossel/test/machine"
)

// TestDeadSeeds starts daemons whose seeds don't answer: one hangs up at once, another never does. Each becomes ready
// as a guest of nobody, says why, and serves by its share, which is all.
func TestDeadSeeds(t *testing.T) {
	machine.Heavy(t)
	t.Parallel()
	closed := newMute(t)
	closed.close()
	for name, seed := range map[string]string{"closed port": closed.addr(), "says nothing": newMute(t).addr()} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			d := start(t, "--join", seed, "--join-timeout", "1s", "--policy", file(t, "limits.yaml", policies))
			d.logged(t, "level=WARN", "no seed answered", seed)
			run(t, "check", "--addr", d.http, "api", "ann").wants(t, 0, "allowed: 9 of 10 left")
			if list, code := d.members(t); len(list) != 1 || list[0].State != "guest" || code != 1 {
				t.Errorf("exit code %d, members %+v, want itself alone, a guest", code, list)
			}
			if code, took := d.terminate(t); code != 0 {
				t.Errorf("exit code %d after SIGTERM, want 0", code)
			} else {
				t.Logf("ended in %v", took)
			}
		})
	}
}

// TestLateSeed starts a daemon before its seed, which takes the port over from one that says nothing.
func TestLateSeed(t *testing.T) {
	machine.Heavy(t)
	t.Parallel()
	m := newMute(t)
	d := start(t, "--name", "early", "--join", m.addr(), "--join-timeout", "3s")
	if list, _ := d.members(t); len(list) != 1 {
		t.Fatalf("before the seed is there: %+v", list)
	}
	m.close()
	seed := start(t, "--name", "late", "--gossip", m.addr(), "--peer", "127.0.0.1:0")
	agreed(t, d, seed)
	list, _ := d.members(t)
	if !slices.ContainsFunc(list, func(m member) bool { return m.ID == "late" && m.State == "active" }) {
		t.Errorf("members are %+v", list)
	}
}
