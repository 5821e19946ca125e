package protect

import "github.com/drossel-dev/drossel/bucket"

const (
	// A flow is suspect if its score is at least suspectScore. Each unsuccessful call adds one, up
	// to maxScore, and each success subtracts one.
	suspectScore, maxScore = 5, 10
	// maxFlows bounds the number of flows with a score.
	maxFlows = 1024
	// minOtherSuccesses is how many recent successes of other flows show that the backend is
	// healthy.
	minOtherSuccesses = 3
)

// flows distinguishes a client whose own calls fail from a failing backend. A flow is the calls of
// one client.
type flows struct {
	scores map[uint64]uint8
	recent [32]flowOutcome // a ring buffer of the outcomes of flows that were not suspect
	next   int
}

type flowOutcome struct {
	flow    uint64
	expires bucket.Instant
	valid   bool // false in an unused entry
	failed  bool
}

func (f *flows) isSuspect(flow uint64) bool { return f.scores[flow] >= suspectScore }

// score updates the score of a flow with the result of one call.
func (f *flows) score(flow uint64, answered bool) {
	switch score := f.scores[flow]; {
	case answered && score <= 1:
		delete(f.scores, flow)
	case answered:
		f.scores[flow] = score - 1
	case f.scores == nil || score == 0 && len(f.scores) >= maxFlows:
		f.scores = map[uint64]uint8{flow: 1}
	default:
		f.scores[flow] = min(score+1, maxScore)
	}
}

// recordOutcome records an outcome as evidence of the backend's health until it expires. It ignores
// suspect flows.
func (f *flows) recordOutcome(flow uint64, failed bool, expires bucket.Instant) {
	if !f.isSuspect(flow) {
		f.recent[f.next] = flowOutcome{flow: flow, expires: expires, valid: true, failed: failed}
		f.next = (f.next + 1) % len(f.recent)
	}
}

// failsAlone reports whether most calls of a flow fail while those of the other flows succeed.
func (f *flows) failsAlone(flow uint64, now bucket.Instant) bool {
	if !f.isSuspect(flow) {
		return false
	}
	var succeeded, failed float64
	for _, v := range f.recent {
		switch {
		case !v.valid || now >= v.expires || f.isSuspect(v.flow):
		case v.failed:
			failed++
		default:
			succeeded++
		}
	}
	return succeeded >= minOtherSuccesses && failed <= failureNoise*(succeeded+failed)
}
