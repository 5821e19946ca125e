package source

import (
	"bytes"
	"fmt"

	"github.com/drossel-dev/drossel/bucket/policy"
)

// A Reporter sits between a source that is read repeatedly and its watcher, and suppresses
// duplicate reports. It passes on a text only if it differs from the previous one, and an error
// only if its kind differs from the current error's. The kind is the error of this package that it
// wraps, because the message may vary between attempts. When an error ends and the text is
// unchanged, it calls failed with nil.
//
// A Reporter is not safe for concurrent use.
type Reporter struct {
	found   func(Found)
	failed  func(error)
	text    []byte // the last text passed to found
	hasText bool   // found has been called
	errKind error  // the kind of the current error, or nil
}

// NewReporter returns a Reporter that calls found and failed as Source.Watch specifies.
func NewReporter(found func(Found), failed func(error)) *Reporter {
	return &Reporter{found: found, failed: failed}
}

// Found reports a successful read. A text that is too large is reported as an error.
func (r *Reporter) Found(f Found) {
	if len(f.Text) > policy.MaxTextBytes {
		r.Failed(fmt.Errorf("%s is %w: the maximum is %d bytes; shorten it; the current policies stay in force",
			f.Name, ErrTooLarge, policy.MaxTextBytes))
		return
	}
	recovered := r.errKind != nil
	r.errKind = nil
	if r.hasText && bytes.Equal(f.Text, r.text) {
		if recovered {
			r.failed(nil)
		}
		return
	}
	r.text, r.hasText = f.Text, true
	r.found(f)
}

// Failed reports a failed read.
func (r *Reporter) Failed(err error) {
	if k := kindOf(err); k != r.errKind {
		r.errKind = k
		r.failed(err)
	}
}
