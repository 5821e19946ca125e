package e2e

import (
	"encoding/json"
	"testing"
)

// smallLog is an access log of 59 lines, of which 6 can't be understood.
const smallLog = "../data/small.log"

// replayed is what drossel replay --json shows.
type replayed struct {
	Requests   int `json:"requests"`
	Admitted   int `json:"admitted"`
	Denied     int `json:"denied"`
	Skipped    int `json:"skipped"`
	Keys       int `json:"keys"`
	DeniedKeys int `json:"denied_keys"`
	Nodes      int `json:"nodes"`
}

func (c command) replay(t *testing.T, args ...string) (r replayed) {
	t.Helper()
	out := c.run(t, append([]string{"replay", "--json"}, args...)...)
	if err := json.Unmarshal([]byte(out.stdout), &r); err != nil || out.code != 0 {
		t.Fatalf("replay %q: code %d, %v: %s%s", args, out.code, err, out.stdout, out.stderr)
	}
	return r
}
