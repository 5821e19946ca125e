package cases

import (
	"math"
	"path/filepath"
	"time"

	"github.com/drossel-dev/drossel/bucket/policy"
)

const (
	// MaxTextBytes is the maximum size of a test file.
	MaxTextBytes = 1 << 20
	// MaxTimes is the maximum number of requests in one step.
	MaxTimes = 1_000_000
)

// A File is a parsed test file.
type File struct {
	// Name is the name that Parse was given.
	Name string
	// Policies is the path of the policy file as written, either absolute or relative to the test
	// file. At is the position of that path, for error messages.
	Policies string
	At       policy.Problem
	// Cases has at least one element.
	Cases []Case
}

// PoliciesFile returns the path of the policy file, resolved against the directory of the test
// file.
func (f *File) PoliciesFile() string {
	if filepath.IsAbs(f.Policies) {
		return f.Policies
	}
	return filepath.Join(filepath.Dir(f.Name), f.Policies)
}

// A Case is a sequence of steps that starts with full buckets.
type Case struct {
	// Name is one line of printable text.
	Name string
	// Line is the 1-based line number.
	Line int
	// Start is the initial time, in the years 1970 to 2200.
	Start time.Time
	// Steps has at least one element, in chronological order.
	Steps []Step
}

// A Step is a request that is sent one or more times, with the expected result.
type Step struct {
	// Line is the 1-based line number.
	Line int
	// At is the time of the first request. It does not precede the start or any earlier request.
	At      time.Time
	Request policy.Request
	// Times is the number of requests, from 1 to MaxTimes. Every is the interval between them.
	Times  int64
	Every  time.Duration
	Expect Expectation
}

// last returns the time of the step's last request. ok is false on overflow.
func (s *Step) last() (at time.Time, ok bool) {
	more := time.Duration(s.Times - 1)
	if more > 0 && s.Every > math.MaxInt64/more {
		return s.At, false
	}
	return s.At.Add(more * s.Every), true
}

// defaultStart is the default initial time: a Thursday, and the start of a year.
var defaultStart = time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC)
