package node

import "github.com/drossel-dev/drossel/node/internal/partition/quiet"

// NoteFailClosed says that the caller denies what a fallback has decided under the name of a policy or of a rate
// in code. The cluster then stays quick to take over keys. Package limit calls it.
func (n *Node) NoteFailClosed(name string) {
	n.quiet.Lock()
	n.engine.Rules.NoteFailClosed(name)
}

// newQuietGate returns what decides whether this node lets its cluster become quiet.
func (n *Node) newQuietGate() *quiet.Gate {
	gate := quiet.NewGate(quiet.Config{
		Elapsed: n.cl.Elapsed,
		NeedsQuickTakeover: func() bool {
			hasSettings := n.engine.Owner.Table.Stats().Entries > 0
			return n.engine.Rules.Load().NeedsQuickTakeover || hasSettings
		},
		Checks:   func() uint64 { return n.engine.Rules.Counters.Total() },
		Counters: func() uint64 { return n.counters.Applied() },
	})
	if n.cfg.hasDisk() || n.cfg.FailureTimeout != 0 {
		gate.Lock()
	}
	return gate
}
