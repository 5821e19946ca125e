package sim

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/drossel-dev/drossel/bucket/policy"
	"github.com/drossel-dev/drossel/node"
	"github.com/drossel-dev/drossel/node/store"
	"github.com/drossel-dev/drossel/ring"
)

// TestClockSetBackForgetsNoUsage restarts a node with a clock that is an hour behind its disk. What it
// then admits must outrank the older usage at the next restart.
func TestClockSetBackForgetsNoUsage(t *testing.T) {
	set, err := policy.Parse("p", []byte(`{version: 1, policies: {api: {key: [k], limits: [{quota: 100/year}]}}}`))
	if err != nil {
		t.Fatal(err)
	}
	dir := t.TempDir()
	for run, clock := range []time.Duration{0, 2 * time.Hour, time.Hour, 3 * time.Hour} {
		synctest.Test(t, func(t *testing.T) { // each starts at the same time
			time.Sleep(clock)
			disk, err := store.Open(dir, nil)
			if err != nil {
				t.Fatal(err)
			}
			t.Cleanup(func() { _ = disk.Close() })
			f := newFleet(t, 1, nil, func(c *node.Config) {
				c.Policies = set
				c.Ring = ring.Params{Partitions: 7}
				c.Store = disk
				c.Groups = disk
			})
			f.start(name(0))
			time.Sleep(3 * time.Second)
			for key := range 5 {
				d, err := f.ready()[0].Check(t.Context(), policy.Request{Policy: "api", Key: fmt.Sprint(key), Cost: 10})
				if want := int64(90 - 10*run); err != nil || d.Remaining != want {
					t.Errorf("run %d: %d remaining, want %d: %v", run, d.Remaining, want, err)
				}
			}
			time.Sleep(time.Second)
			f.crash(name(0))
		})
	}
}
