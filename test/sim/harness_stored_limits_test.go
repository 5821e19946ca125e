package sim

import (
	"context"
	"fmt"
	"strings"

	"github.com/drossel-dev/drossel/bucket/policy"
)

// stored is what a fleet knows of the limits store: for each group what was set last, as far as that is known.
type stored struct {
	tries int
	last  map[*fleetGroup]storedKey
	sets  int
}

type storedKey struct {
	policy.KeyResult
	text string
}

// storedText are the limits of a group, or lower ones, and another text each time.
func (g *fleetGroup) storedText(lower bool, number int) string {
	var all []string
	for i, l := range g.limits {
		if lower {
			l.Count, l.Burst = max(1, l.Count/2), max(1, l.Burst/2)
		}
		all = append(all, fmt.Sprintf("{name: l%d, rate: %s, burst: %d}", i, policy.FormatRate(l), l.Burst))
	}
	return fmt.Sprintf("{limits: [%s]} # %d", strings.Join(all, ", "), number)
}

// judgeStored says which limits that were set, and kept, are not there any more, or are others somewhere.
func (f *fleet) judgeStored() {
	f.t.Helper()
	for g, want := range f.stored.last {
		for _, m := range f.living() {
			k, at, err := m.Limits(context.Background(), policy.KeyLimits{Policy: g.policy, Parts: []string{g.key}})
			switch {
			case err != nil:
				f.t.Errorf("%s: limits of %s/%s: %v", m.name, g.policy, g.key, err)
			case at.Number < want.Number || at.Number == want.Number && k.Text != want.text:
				f.t.Errorf("%s: %s/%s has %d %s, but had %d %s: %+v", m.name, g.policy, g.key, at.Number, k.Text, want.Number, want.text, want.KeyResult)
			}
		}
	}
}
