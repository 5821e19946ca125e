package sim

import (
	"cmp"
	"fmt"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/drossel-dev/drossel/bucket"
	"github.com/drossel-dev/drossel/node"
)

// TestScaleHotKey has many whole nodes ask for one key. Each knows only the owner, so that a thousand fit into one process: there are no heartbeats,
// and no connections between those that ask.
func TestScaleHotKey(t *testing.T) {
	figures(t)
	askers := cmp.Or(*scaleNodes, 20)
	for _, c := range []struct {
		perSec int64   // and the burst
		load   float64 // as a multiple of that
	}{{1000, 0.8}, {1000, 3}, {1000, 30}, {50_000, 0.8}, {50_000, 2}} {
		if *scaleNodes == 0 && c.load*float64(c.perSec) > 3000 {
			continue
		}
		t.Run(fmt.Sprintf("%d a second %vx", c.perSec, c.load), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				h := newStar(t, askers, bucket.Limit{Count: c.perSec, Per: time.Second, Burst: c.perSec})
				st := h.load(5*time.Second, h.even(c.load*h.perSec(), h.holders))
				local, _ := st.localShare()
				perCheck := float64(st.messages.all()) / float64(st.steady.checks)
				t.Logf("%d nodes: admitted/ideal %.3f, decided locally %.3f, %.0f messages a second at the owner, %.2f for each check, lowest tenth %.2f of the median",
					askers, st.ofIdeal(), local, st.messagesPerSecond(), perCheck, st.lowestTenth(h.holders))
				if st.ofIdeal() < 0.9 {
					t.Errorf("admitted/ideal %.3f, want at least 0.9", st.ofIdeal())
				}
				if each := st.messagesPerSecond() / float64(askers); *scaleNodes == 0 && each > 25 {
					t.Errorf("a node sends %.1f messages a second, want at most 25", each)
				}
				h.sound(st)
			})
		})
	}
}

// newStar starts an owner, and nodes that take it for the only member.
func newStar(t *testing.T, askers int, l bucket.Limit) *hot {
	g := &group{policy: "hot", key: "k", limits: []bucket.Limit{l}}
	h := &hot{key: g, cluster: newCluster(t, setup{
		nodes: askers + 1, policies: policiesOf(g), groups: []*group{g}, delay: steadyDelay(2*ms, 7),
		members: func(_ int, all node.Static) node.Static { return slices.Clone(all[:1]) },
	})}
	for i := range askers {
		h.holders = append(h.holders, i+1)
	}
	return h
}

// lowestTenth compares the parts of their checks that nodes have had admitted: the tenth percentile as a part of the median.
func (st *stats) lowestTenth(nodes []int) float64 {
	var shares []float64
	for _, i := range nodes {
		shares = append(shares, st.servedShare(i))
	}
	slices.Sort(shares)
	return shares[len(shares)/10] / shares[len(shares)/2]
}
