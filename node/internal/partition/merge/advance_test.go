package merge

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/drossel-dev/drossel/bucket"
	"github.com/drossel-dev/drossel/node/ownership"
)

// The other nodes have founded the cluster anew, 10 s ago. A node that kept running has remains of a higher term.
func TestRemainsOfEarlierClusterAreNotNewer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m, _ := newOwner(t)
		for age, want := range map[time.Duration]bool{0: true, 5 * time.Second: true, time.Minute: false} {
			f := &fork{Known: version{AsOf: time.Now()}, Floor: time.Now().Add(-10 * time.Second)}
			f.Known.Claim.Term = 2
			f.Claim.Term = 4
			var remains ownership.Copy
			remains.Claim.Term = 3
			r := m.newRound(0, history{forks: []*fork{f}})
			r.answer(0, []answer{{reply: reply{Copy: remains, Age: age}, node: "b", received: time.Now()}})
			if got := f.Known.Copy == remains; got != want {
				t.Errorf("remains of %v ago: merged is %v, want %v", age, got, want)
			}
		}
	})
}

// Another node has restored a partition from complete disks, while this one still waited for them.
func TestProvisionalBaseReplacesNoRecovery(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m, _ := newOwner(t)
		now := m.cfg.Now()
		g, err := m.cfg.Limits.Intern([]bucket.Limit{{Per: time.Hour, Burst: 1000}})
		if err != nil {
			t.Fatal(err)
		}
		key := bucket.ID{Lo: 1}
		if err := m.cfg.Replicas.Debit(0, key, g, now, 100); err != nil {
			t.Fatal(err)
		}
		complete := m.snapshot(m.cfg.Replicas, 0)
		recovery := &fork{Began: time.Now(), Amended: true, amended: complete}
		recovery.Claim.Term = 3
		f := &fork{Began: time.Now()}
		f.Known.Claim.Term = 1
		f.Claim.Term = 5
		r := m.newRound(0, history{label: label{provisional: 1}, forks: []*fork{{Anchor: true}, f}})

		r.rebase(f, state{batches: complete, history: history{forks: []*fork{recovery}}})
		if d, _, err := m.cfg.Owned.Peek(0, key, g, now, 0); err != nil || r.err != nil || d.Remaining != 900 {
			t.Errorf("%d remain, want 900; %v, %v", d.Remaining, err, r.err)
		}
	})
}
