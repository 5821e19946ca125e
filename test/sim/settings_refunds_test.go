package sim

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/drossel-dev/drossel/bucket/policy"
	"github.com/drossel-dev/drossel/node"
	"github.com/drossel-dev/drossel/test/machine"
)

// A job is the only request of its key, so a refund or an erasure leaves no usage.
type job struct {
	policy.Request
	used int64
}

// sweepTime is long enough for the buckets without usage to be removed.
const sweepTime = 25 * time.Second

func (h *history) anyNode() *node.Node { return h.running[h.some(h.names(), 1)[0]].Node }

// send charges or refunds a job twice, at any nodes.
func (h *history) send(j *job, isRefund bool) {
	h.t.Helper()
	j.Refund = isRefund
	for range 2 {
		if d, err := h.anyNode().Check(h.t.Context(), j.Request); err != nil || !d.Allowed || d.Degraded {
			h.t.Fatalf("%+v: %+v, %v", j.Request, d, err)
		}
	}
	j.used = j.Cost
	if isRefund {
		j.used = 0
	}
}

// undoJobs refunds, retries and erases usage of which former owners have records on their disks. It then replaces
// the other disks in turn, and restarts the cluster.
func (h *history) undoJobs() {
	names := h.names()
	jobs := make([]job, 36)
	for i := range jobs {
		name := []string{"plan", "prepaid"}[i%2]
		jobs[i].Request = policy.Request{Policy: name, Key: fmt.Sprint("job", i), Cost: 5, ID: "job"}
		h.send(&jobs[i], false)
	}
	restart := func(name string, disk *dataDir) {
		time.Sleep(crashBound)
		h.stop(name)
		time.Sleep(2 * crashBound)
		h.dirs[name] = disk
		h.start(name)
		h.settle()
		time.Sleep(2 * crashBound)
	}
	restart(names[0], h.dirs[names[0]])
	for i := range jobs {
		j := &jobs[i]
		for turn := range i / 2 % 4 {
			h.send(j, turn%2 == 0)
		}
		if !j.Refund && i%3 > 0 {
			erased := node.KeyToForget{Policy: j.Policy, Parts: []string{j.Key}}
			if _, err := h.anyNode().ForgetKey(h.t.Context(), erased); err != nil {
				h.t.Fatal(err)
			}
			j.used = 0
		}
	}
	time.Sleep(sweepTime)
	for _, name := range names[:len(names)-1] {
		restart(name, new(dataDir))
	}
	h.powerOff()
	h.meet()
	for _, j := range jobs {
		usage, err := h.anyNode().Usage(h.t.Context(), policy.Request{Policy: j.Policy, Key: j.Key})
		if err != nil {
			h.t.Fatal(err)
		}
		if used, _ := usage.Limits[0].Used.Int64(); used != j.used {
			h.t.Errorf("%s has used %d of %s, want %d", j.Key, used, j.Policy, j.used)
		}
	}
}

func TestUndoneUsageDoesNotReturn(t *testing.T) {
	machine.Sweep(t)
	synctest.Test(t, func(t *testing.T) {
		h := newHistory(newSettingsCluster(t), 1, 3)
		h.undoJobs()
		h.finish()
	})
}
