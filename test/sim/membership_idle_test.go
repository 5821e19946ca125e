package sim

import (
	"regexp"
	"runtime"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/drossel-dev/drossel/test/machine"
)

// diskWriter matches the only job that runs between seconds.
var diskWriter = regexp.MustCompile(`clock\.PollApart\s+\S+\(\*Manager\)\.Run\.func`)

// clockWaits counts the waits in package clock that have ended while blocking was profiled, by call stack.
func clockWaits() map[string]int64 {
	n, _ := runtime.BlockProfile(nil)
	records := make([]runtime.BlockProfileRecord, 2*n+100)
	n, _ = runtime.BlockProfile(records)
	waits := make(map[string]int64)
	for _, r := range records[:n] {
		var stack string
		frames := runtime.CallersFrames(r.Stack())
		for more := true; more; {
			var f runtime.Frame
			f, more = frames.Next()
			stack += "\n\t" + f.Function
		}
		if strings.Contains(stack, "/base/clock.") && !diskWriter.MatchString(stack) {
			waits[stack] += r.Count
		}
	}
	return waits
}

// wantRest lets the nodes become idle, and checks that their jobs then run only on the second.
func wantRest(t *testing.T) {
	time.Sleep(time.Minute)
	defer runtime.SetBlockProfileRate(0)
	runtime.SetBlockProfileRate(1)
	time.Sleep(time.Until(time.Now().Truncate(time.Second).Add(2*time.Second + 10*ms)))
	if len(clockWaits()) == 0 {
		t.Fatal("the profile has no jobs")
	}
	for range 12 {
		before := clockWaits()
		time.Sleep(980 * ms)
		for stack, n := range clockWaits() {
			if n > before[stack] {
				t.Fatalf("an idle job has run %d times between two seconds:%s", n-before[stack], stack)
			}
		}
		time.Sleep(20 * ms)
	}
}

// The profile covers the whole process, so this test must not run in parallel with others.
func TestIdleJobsRunOnTheSecond(t *testing.T) {
	machine.Sweep(t)
	t.Run("with disks", func(t *testing.T) {
		withSettings(t, 3, func(o *settingsOracle) { wantRest(o.t) })
	})
	t.Run("with DNS seeds", func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) {
			newLargeRun(t, machine.Seed(t), 3, nil)
			wantRest(t)
		})
	})
}
