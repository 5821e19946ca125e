package record

import (
	"errors"
	"sync/atomic"

	"github.com/drossel-dev/drossel/bucket/policy"
)

// Errors counts the requests that have ended without a decision.
type Errors struct {
	count atomic.Uint64
	last  atomic.Pointer[error]
}

func (e *Errors) add(err error) {
	e.last.Store(&err)
	e.count.Add(1)
}

// Read returns the count, and the text of the last error.
func (e *Errors) Read() (count uint64, last string) {
	if count = e.count.Load(); count > 0 {
		last = (*e.last.Load()).Error()
	}
	return count, last
}

// Failed records a request that has ended in an error.
func (r *Denials) Failed(req *policy.Request, err error) {
	r.Keys().Error(req)
	switch {
	case declaresEnd(req): // Envoy may report a unit that no policy limits
	case req.Policy != "" && req.Attributes != nil && errors.Is(err, policy.ErrMissingKey):
		// A remote middleware tries its attributes first, and then the client's address.
	default:
		r.Errors.add(err)
	}
}
