package activity

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/drossel-dev/drossel/node/overview"
)

func TestFailures(t *testing.T) {
	type ticks = [][2]uint64 // failures and calls
	quiet := func(d time.Duration) ticks { return make(ticks, d/TickInterval) }
	for name, c := range map[string]struct {
		ticks ticks
		want  string
	}{
		"healthy":               {ticks{{0, 100}}, ""},
		"a trial":               {ticks{{2, 2}}, "2 of 2 false 0s"},
		"rare calls":            {ticks{{1, 1}, {}, {1, 1}, {1, 1}}, "3 of 3 true 0s"},
		"every second call":     {ticks{{51, 100}}, "51 of 100 false 0s"},
		"after a healthy past":  {ticks{{0, 1e6}, {36, 40}}, "36 of 40 true 0s"},
		"a few after that past": {ticks{{0, 1000}, {4, 4}}, "4 of 1004 false 0s"},
		"recovered":             {ticks{{900, 900}, {0, 5}}, "900 of 905 false 10s"},
		"only failures":         {ticks{{7, 0}, {1, 0}}, "8 of 0 false 0s"},
		"no more calls":         {slices.Concat(ticks{{9, 9}}, quiet(period)), "9 of 9 true 15m0s"},
		"expired":               {slices.Concat(ticks{{9, 9}, {}}, quiet(period)), ""},
	} {
		var f Failures
		var now time.Time
		var got string
		counts := make([]overview.ErrorCount, 1)
		for _, tick := range c.ticks {
			now = now.Add(TickInterval)
			counts[0].Failed += tick[0]
			counts[0].Calls += tick[1]
			got = ""
			for _, r := range f.Record(now, func() []overview.ErrorCount { return counts }) {
				got += fmt.Sprintf("%d of %d %v %v", r.Failed, r.Calls, r.Mostly, r.Age)
			}
		}
		if got != c.want {
			t.Errorf("%s: %q, want %q", name, got, c.want)
		}
	}
}
