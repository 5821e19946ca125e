package policy

import (
	"time"
)

// LongestWait returns a time that the request will not exceed in queues: at most its MaxWait, and 0 if none of its policies lets it wait. It may
// be too long, and is never too short. s may be nil.
func (s *Set) LongestWait(req *Request) time.Duration {
	if req.MaxWait <= 0 || !s.HasQueues() || !req.IsTake() {
		return 0
	}
	var room [8]*Policy
	deciding := room[:0]
	switch {
	case req.Policy != "":
		if p := s.byName[req.Policy]; p != nil {
			deciding = append(deciding, p)
		}
	case s.APIKeys() != nil: // which policies match depends on whose key it is
		deciding = s.sorted
	default:
		deciding, _ = s.Match(req, deciding) // an error is reported when the request is decided
	}
	var longest time.Duration // the waits in several queues all count from the beginning
	for _, p := range deciding {
		longest = max(longest, p.longestWait())
		for _, name := range p.with {
			longest = max(longest, s.byName[name].longestWait())
		}
	}
	return min(longest, req.MaxWait, AnyWait)
}

func (p *Policy) longestWait() time.Duration {
	switch {
	case p == nil:
		return 0
	case p.MaxWait == 0 && p.Protect != nil: // it follows from the deadline of the caller
		return AnyWait
	}
	return p.MaxWait
}
