package merge

import (
	"testing"
	"time"

	"github.com/drossel-dev/drossel/node/ownership"
)

// The base is the last state of owner a. A disk has a state that was written after it.
func TestLastStateSupersedesOnlyEarlierStates(t *testing.T) {
	ended := time.Unix(1000, 0)
	for _, tt := range []struct {
		name    string
		lost    string
		written time.Duration
		want    bool
	}{
		{"a late replica of the lost owner", "a", diskLag, true},
		{"a paused replica of the lost owner", "a", time.Minute, true},
		{"a late replica before a handoff", "b", diskLag, true},
		{"the successor after a handoff", "b", 2 * diskLag, false},
	} {
		f := &fork{Claim: ownership.Claim{Owner: "c"}, Lost: tt.lost}
		f.Known = version{Copy: ownership.Copy{Claim: ownership.Claim{Owner: "a"}, Seq: finalSeq}, AsOf: ended}
		if got := f.supersedes(state{version: version{AsOf: ended.Add(tt.written)}}); got != tt.want {
			t.Errorf("%s: superseded is %v, want %v", tt.name, got, tt.want)
		}
	}
}
