package replaypage

import (
	"strings"
	"testing"
	"time"

	"github.com/drossel-dev/drossel/bucket"
	"github.com/drossel-dev/drossel/cmd/internal/replay"
)

func TestStretchPlot(t *testing.T) {
	p := stretchPlot(replay.Stretch{
		Timeline: replay.Timeline{Slot: time.Minute, Slots: []replay.SlotCount{{Admitted: 50, Denied: 150}, {}, {Admitted: 1}}},
		Limit:    bucket.Limit{Count: 1, Per: time.Second, Burst: 1},
	})
	if p.Top != 200 || p.LimitAt != 70 || p.Admitted != "M0 100V75h1V100h1V97h1V100" || p.Denied != "M0 100V0h1V100h1V97h1V100" {
		t.Errorf("got %+v", p)
	}
}

func TestTicksFitOnAPhone(t *testing.T) {
	for slot := time.Second; slot < 100*day; slot *= 2 {
		for _, n := range []int{1, 7, 120} {
			p := plot{Timeline: replay.Timeline{Start: time.Unix(1798099217, 0).UTC(), Slot: slot, Slots: make([]replay.SlotCount, n)}}
			if ticks := p.Ticks(); len(ticks) < 1 || len(ticks) > 4 {
				t.Errorf("%d slots of %v: %v", n, slot, ticks)
			}
		}
	}
}

func TestPercent(t *testing.T) {
	for part, want := range map[int64]string{0: "0", 1: "under 0.1", 250: "2.5", 7600: "76", 9999: "over 99", 10000: "100"} {
		if got := strings.TrimSuffix(percent(part, 10000), "\u00a0%"); got != want {
			t.Errorf("%d of 10,000 is %s, want %s", part, got, want)
		}
	}
}
