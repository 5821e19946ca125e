package accesscmd

import (
	"strings"
	"testing"

	"github.com/drossel-dev/drossel/node"
)

func TestAutomaticBreakersAreShown(t *testing.T) {
	for _, manual := range [][]node.Breaker{nil, {{Policy: "db"}}} {
		var out strings.Builder
		err := showBreakers(&out, &node.BreakerStatus{Breakers: manual, Automatic: map[string]int64{"db": 2}}, false, automaticOpen)
		if got := out.String(); err != nil || !strings.HasPrefix(got, "db: open (automatic) for 2 ") || strings.Count(got, "\n") != 1 {
			t.Errorf("got %q, %v", got, err)
		}
	}
}
