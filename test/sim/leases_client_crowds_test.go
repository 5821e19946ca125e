package sim

import (
	"flag"
	"fmt"
	"math"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/drossel-dev/drossel/bucket"
	"github.com/drossel-dev/drossel/bucket/lease"
	"github.com/drossel-dev/drossel/test/machine"
)

var mostClients = flag.Int("clients", 100, "the largest crowd of TestManyClientsShareOneKey")

// crowdFigures say how a crowd of clients has fared.
type crowdFigures struct {
	local           float64 // the share of checks that clients have decided
	atOwner, others float64 // calls a second at the owner, and at both other nodes
	used            float64 // of the limit, or of the demand if that is less
	worst           float64 // the fifth percentile of what clients have got of their fair share
}

// measureCrowd watches clients with equal demands for some time.
func (f *fleet) measureCrowd(g *fleetGroup, all []*outsider, lasts time.Duration) (c crowdFigures) {
	owner := int(f.look(g).Node[0] - 'a')
	asked, got := make([]float64, len(all)), make([]float64, len(all))
	count := func(sign float64) {
		synctest.Wait() // so that the counts are of one instant
		for i, o := range all {
			s := o.Stats()
			asked[i] += sign * float64(s.Checks)
			got[i] += sign * float64(o.admitted.Load())
			c.local += sign * float64(s.ByLease)
			c.atOwner += sign * float64(o.calls[owner].Load()) / lasts.Seconds()
			c.others += sign * float64(o.calls[(owner+1)%3].Load()+o.calls[(owner+2)%3].Load()) / lasts.Seconds()
		}
	}
	count(-1)
	time.Sleep(lasts)
	count(1)
	checks, limit := 0.0, float64(g.limits[0].Count)*lasts.Seconds()
	for i := range all {
		checks, c.used = checks+asked[i], c.used+got[i]
		got[i] /= max(1, min(asked[i], limit/float64(len(all))))
	}
	slices.Sort(got)
	c.local, c.used, c.worst = c.local/checks, c.used/min(checks, limit), got[len(got)/20]
	return c
}

// TestManyClientsShareOneKey checks that many Go clients use the whole limit of one key and no more, share it
// fairly, and do not flood its owner.
func TestManyClientsShareOneKey(t *testing.T) {
	machine.Heavy(t)
	machine.SkipRace(t)
	for _, tt := range []struct {
		rate, clients, demand int
		local, calls, worst   float64 // bounds of crowdFigures
	}{
		{1000, 10, 3000, 0.95, 160, 0.95},
		{1000, 100, 500, 0, 500, 0.99},
		{1000, 100, 3000, 0.8, 1400, 0.9},
		{1000, 100, 10_000, 0.9, 2000, 0.9},
		{10_000, 100, 3000, 0.95, 1400, 0.99},
		{1000, 1000, 3000, 0.55, 1300, 0.5},
		{1000, 1000, 10_000, 0.8, 1300, 0.65},
		{5000, 1000, 10_000, 0.25, 2000, 0.65},
		{10_000, 1000, 30_000, 0.85, 13_000, 0.9},
		{1000, 5000, 10_000, 0.8, 1300, 0.4},
	} {
		if tt.clients > *mostClients {
			continue
		}
		t.Run(fmt.Sprintf("limit %d, %d clients, demand %d", tt.rate, tt.clients, tt.demand), func(t *testing.T) {
			limit := bucket.Limit{Count: int64(tt.rate), Per: time.Second, Burst: int64(tt.rate)}
			withClients(t, limit, func(t *testing.T, f *fleet, g *fleetGroup) {
				all := make([]*outsider, tt.clients)
				for i := range all {
					all[i] = f.drive(f.dial(&outsider{}), g, float64(tt.demand)/float64(tt.clients))
				}
				if time.Sleep(4 * time.Second); tt.clients >= 1000 { // until those who were sent away at first are back
					time.Sleep(lease.AwayMax + time.Second)
				}
				c := f.measureCrowd(g, all, 10*time.Second)
				t.Logf("%.0f %% decided in clients; %.0f calls a second at the owner, %.0f elsewhere; %.3f used; worst share %.2f; %d too many",
					100*c.local, c.atOwner, math.Abs(c.others), c.used, c.worst, g.over())
				if g.over() > 0 || c.used < 0.97 || c.local < tt.local || c.atOwner > tt.calls || c.worst < tt.worst {
					t.Errorf("want %.0f %% in clients, at most %.0f calls at the owner, 0.97 used, a worst share of %.2f, and none too many", 100*tt.local, tt.calls, tt.worst)
				}
			})
		})
	}
}

// TestClientIgnoresDenials: one of ten clients asks the owner for each check, ten times as often as the others. It gets one share like them.
func TestClientIgnoresDenials(t *testing.T) {
	machine.Heavy(t)
	withClients(t, bucket.Limit{Count: 100, Per: time.Second, Burst: 100}, func(t *testing.T, f *fleet, g *fleetGroup) {
		rude := f.drive(f.dial(&outsider{deaf: true}), g, 300)
		var honest []*outsider
		for range 9 {
			honest = append(honest, f.drive(f.dial(&outsider{}), g, 30))
		}
		time.Sleep(4 * time.Second)
		before := rude.admitted.Load()
		c := f.measureCrowd(g, honest, 20*time.Second)
		got, worst := rude.admitted.Load()-before, c.worst*10/9 // the limit is for ten
		t.Logf("it got %d of a share of 200, and the worst of the others %.2f of its share; %d too many", got, worst, g.over())
		if got > 260 || worst < 0.85 || g.over() > 0 {
			t.Fail()
		}
	})
}
