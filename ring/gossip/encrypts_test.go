package gossip

import (
	"testing"

	"github.com/drossel-dev/drossel/ring"
)

// TestTLSSupportIsGossiped: nodes hear it from those that say so, and take it that others do not.
func TestTLSSupportIsGossiped(t *testing.T) {
	old, _ := config("old", 1)
	first := run(t, old)
	second, _ := config("new", 2, first.Addr())
	second.Encrypts = true
	g := run(t, second)
	join(t, g, 1)
	await(t, g, "new/2 joining", "old/1 joining")
	await(t, first, "new/2 joining", "old/1 joining")
	if boot, plain := g.Plain("old.test:7947"); !plain || boot != 1 {
		t.Errorf("the old node: %v, boot %d", plain, boot)
	}
	if _, plain := first.Plain("new.test:7947"); plain {
		t.Error("the new node is taken for an old one")
	}
	if _, plain := g.Plain("unknown.test:7947"); plain {
		t.Error("nodes that were never seen are dialed in the clear")
	}
}

// TestReplayedRecordDoesNotDowngradeTLS: what was said before a node was updated, and is said again, makes nobody talk to it in the clear.
func TestReplayedRecordDoesNotDowngradeTLS(t *testing.T) {
	r := newRoster(ring.Member{ID: "m", Boot: 5, Peer: "h:1"})
	process := func(boot uint64) ring.Member {
		return ring.Member{ID: "b", Boot: boot, Peer: "h:2", State: ring.Active}
	}
	for _, step := range []struct {
		boot     uint64
		encrypts bool
		plain    bool
	}{{1, false, true}, {2, true, false}, {1, false, false}, {3, false, true}, {4, true, false}} {
		r.recordTLS(process(step.boot), step.encrypts)
		r.put(process(step.boot))
		r.drop(process(step.boot))
		if _, plain := r.plain("h:2"); plain != step.plain {
			t.Errorf("after boot %d, which takes TLS %v: plain is %v", step.boot, step.encrypts, plain)
		}
	}
}
