package inflight

import (
	"sync/atomic"
	"time"
)

// A Stream establishes the Calls of one long-lived request together. It is safe for concurrent use.
type Stream struct {
	Calls       []*Call
	established atomic.Bool
}

// Establish calls Call.Establish for all calls, once.
func (s *Stream) Establish() {
	if !s.established.Swap(true) {
		for _, call := range s.Calls {
			call.Establish()
		}
	}
}

// EstablishAfter calls Establish after d, unless stop is called before.
func (s *Stream) EstablishAfter(d time.Duration) (stop func() bool) {
	if s.established.Load() {
		return func() bool { return false }
	}
	return time.AfterFunc(d, s.Establish).Stop
}
