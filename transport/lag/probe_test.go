package lag

import (
	"sync"
	"testing"
	"testing/synctest"
	"time"
)

func TestCallersShareOneMeasurement(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var seen []time.Duration
		p := NewProbe(time.Now(), func() { time.Sleep(time.Second) }, func(_, lag time.Duration) { seen = append(seen, lag) })
		time.Sleep(time.Second)
		var wg sync.WaitGroup
		for range 10 {
			wg.Go(func() { p.Await(time.Second) })
		}
		wg.Wait()
		p.Await(time.Second)
		if len(seen) != 1 || seen[0] != time.Second {
			t.Errorf("measured %v, want 1 s once", seen)
		}
	})
}
