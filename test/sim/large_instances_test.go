package sim

import (
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/drossel-dev/drossel/test/machine"
)

func TestHundredInstances(t *testing.T) {
	machine.Heavy(t)
	testLargeFleet(t, 100, 0, (*largeRun).wantCheapIdling, (*largeRun).killZone, (*largeRun).wantViewsOfAll)
}

func TestHundredInstancesRoll(t *testing.T) {
	machine.Exhaustive(t)
	testLargeFleet(t, 100, 0, (*largeRun).rollGracefully, (*largeRun).cutZone, (*largeRun).rollWithoutClose)
}

// TestThousandInstances has few partitions, because each instance keeps tables for all.
func TestThousandInstances(t *testing.T) {
	machine.Exhaustive(t)
	testLargeFleet(t, 1000, 127, (*largeRun).wantCheapIdling, (*largeRun).cutZone, (*largeRun).killZone,
		(*largeRun).wantViewsOfAll)
}

func TestThousandInstancesRoll(t *testing.T) {
	machine.Exhaustive(t)
	testLargeFleet(t, 1000, 127, (*largeRun).rollGracefully, (*largeRun).rollWithoutClose)
}

func (r *largeRun) rollGracefully() {
	c := r.event("graceful rollout", false, func() { r.roll(true) })
	if c.lost > 0 || c.newDenied > 0 || c.fallbacks*500 >= c.checks {
		r.t.Error("want no count lost, no new client denied, and under 0.2 % fallbacks")
	}
}

func (r *largeRun) rollWithoutClose() {
	c := r.event("rollout without Close", true, func() { r.roll(false) })
	recovered := slices.ContainsFunc(r.running(), func(in *instance) bool { return in.Stats().Ownership.Closed })
	if recovered || c.noQuorum > 0 || c.gap > 5*time.Second {
		r.t.Error("want the quorum kept, and owners within 5 s")
	}
}

func (r *largeRun) cutZone() {
	r.loseZone("zone cut off", func() { r.isolate(r.inZone("a"), r.noticeTime()+2*time.Second) })
}

func (r *largeRun) killZone() {
	r.loseZone("zone killed", func() {
		notice := r.noticeTime()
		r.kill(r.inZone("b"))
		time.Sleep(notice)
	})
}

func (r *largeRun) loseZone(name string, do func()) {
	if c := r.event(name, true, do); c.lost > 0 || c.newDenied > 0 || c.gap > 2*time.Second {
		r.t.Error("want no count lost, no new client denied, and owners within 2 s")
	}
}

func (r *largeRun) inZone(zone string) []*instance {
	return slices.DeleteFunc(r.running(), func(in *instance) bool { return in.zone != zone })
}

// wantCheapIdling checks the connections and the frames of the busiest idle guest and owner.
func (r *largeRun) wantCheapIdling() {
	const seconds = 2
	time.Sleep(3 * time.Second) // connections linger
	owners, guests := r.roles()
	for _, in := range r.running() {
		in.frames.Store(0)
	}
	time.Sleep(seconds * time.Second)
	synctest.Wait()
	busiest := func(all []*instance) (links, frames int64) {
		for _, in := range all {
			links = max(links, in.links.Load())
			frames = max(frames, in.frames.Load()/seconds)
		}
		return links, frames
	}
	guestLinks, guestFrames := busiest(guests)
	ownerLinks, ownerFrames := busiest(owners)
	r.t.Logf("idle: %d guests with up to %d connections and %d frames a second; %d owners with up to %d and %d",
		len(guests), guestLinks, guestFrames, len(owners), ownerLinks, ownerFrames)
	if len(owners) != 31 || guestLinks > 35 || guestFrames > 10 || ownerFrames > 1000 {
		r.t.Error("want guests with up to 35 and 10, and 31 owners with up to 1,000 frames")
	}
}
