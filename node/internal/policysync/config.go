package policysync

import (
	"log/slog"
	"sync/atomic"

	"github.com/drossel-dev/drossel/bucket/policy"
	"github.com/drossel-dev/drossel/node/internal/cluster"
)

// Config is what a Syncer needs of its node. All fields but Store are required.
type Config struct {
	Name   string // of the node
	Logger *slog.Logger
	Peers  cluster.Peers
	Mux    *cluster.Mux // New registers its handlers here
	Store  Store        // nil: revisions are lost when the process ends
	// Check returns an error if the node cannot apply a set as it is written, for example because it does not know where Redis is.
	Check func(set *policy.Set) error
	// Use puts a set into force; nil means no policies. If it fails, the previous set stays in force. A limit of a higher version replaces
	// one of a lower version. Calls never overlap. Use must not call the Syncer.
	Use func(set *policy.Set, version uint64) error
	// CaughtUp, unless nil, is called after Use for policies that are older than the Syncer. Other
	// nodes have had those policies for a while.
	CaughtUp func()
}

// Store keeps revisions on disk.
type Store interface {
	// Editions returns the stored revisions, oldest first.
	Editions() ([]policy.Edition, error)
	// KeepEdition stores one more revision.
	KeepEdition(e policy.Edition) error
}

// Counters count events since the node was made.
type Counters struct {
	Changes atomic.Uint64 // other policies were put into force
	Refused atomic.Uint64 // policies were invalid, or the node's own source had none that can be used
}
