package slack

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
	// Slack returns how much longer than usual the slowest member may take to answer this node.
	Slack() time.Duration
	// TakeoverDelay returns how much later than usual a current takeover may have followed its failure.
	TakeoverDelay() time.Duration
	// IsShort reports whether this node has recently been short of CPU.
	IsShort(now bucket.Instant) bool

	// UseDisk makes long extensions wait for a record on disk. wasClear tells whether the previous process
	// has left a roster without that record.
	UseDisk(wasClear bool)
	// NeedsRecord reports whether the roster must have the record.
	NeedsRecord(now bucket.Instant) bool
	// Recorded reports that the disk has it or has refused it, and that no other roster is being written.
	Recorded()
}

// Extensions tells whether a cluster extends authority leases.
type Extensions uint8

const (
	Forbidden Extensions = iota // this node has never granted one, also before a restart
	Unknown                     // it may not grant one now, but an earlier process may have
	Allowed                     // the cluster has version 5
)
