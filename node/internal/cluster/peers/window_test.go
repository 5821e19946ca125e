package peers

import (
	"testing"
	"time"
)

func TestWindowWidensOnlyOnSlowLinks(t *testing.T) {
	var w window
	for _, step := range []struct {
		took time.Duration
		want uint64
	}{{4 * time.Millisecond, slowWindow}, {100 * time.Microsecond, 1}, {time.Second, 1}} {
		w.observe(step.took)
		if got := w.size(); got != step.want {
			t.Errorf("after an answer in %v: %d frames, want %d", step.took, got, step.want)
		}
	}
}
