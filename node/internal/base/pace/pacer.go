package pace

import (
	"time"

	"github.com/drossel-dev/drossel/bucket"
)

// A Pacer is the part of an ownership machine that adapts to load. The machine's lock guards it.
type Pacer interface {
	// Permit sets what the cluster version allows.
	Permit(e Extensions)
	// Lagged reports how long goroutines currently wait for the CPU.
	Lagged(now bucket.Instant, lag time.Duration)
	// Patience returns how much longer than usual the slowest member may take to answer this node.
	Patience() time.Duration
	// TakeoverDelay returns how much later than usual a current takeover may have followed its failure.
	TakeoverDelay() time.Duration
	// IsShort reports whether this node has recently been short of CPU.
	IsShort(now bucket.Instant) bool
}

// Extensions tells whether a cluster extends authority leases.
type Extensions uint8

const (
	Forbidden Extensions = iota // this node has never granted one, also before a restart
	Unknown                     // it may not grant one now, but an earlier process may have
	Allowed
)
