package merge

import (
	"testing"
	"testing/synctest"
	"time"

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
