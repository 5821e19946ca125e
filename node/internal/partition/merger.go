package partition

import (
	"github.com/drossel-dev/drossel/bucket"
	"github.com/drossel-dev/drossel/bucket/table"
	"github.com/drossel-dev/drossel/node/internal/merge"
)

// mergeShare is the bound of the owned table divided by the memory that pending merges may take beside it.
const mergeShare = 2

func (e *Manager) newMerger() *merge.Merger {
	cfg := merge.Config{
		Name: e.cfg.Name, Boot: e.cfg.Boot, Heal: e.cfg.Heal, MaxBytes: e.owned.MaxBytes() / mergeShare,
		Logger: e.log, Now: e.clock.Now, Timer: e.timer, Limits: e.cfg.Limits, Peers: e.cfg.Peers, Mux: e.cfg.Mux,
		Lock: &e.mu, Owned: e.tables[owned], Replicas: e.tables[replica], Incoming: e.tables[incoming],
		Decides: e.decides, FailsClosed: e.cfg.FailsClosed,
		Changed: func(part int) { e.partitions[part].ledgerChanged, e.replicated = true, false },
	}
	if e.cfg.Disk != nil {
		cfg.ReadDisk = func(part int) ([]table.Batch, error) { return e.readDisk([]int{part}) }
	}
	return merge.New(cfg)
}

// Merger returns what merges the usage that takeovers have missed.
func (e *Manager) Merger() *merge.Merger { return e.merger }

// NoteReset keeps the erased usage of a key from being merged in again.
func (e *Manager) NoteReset(part int, id bucket.ID) { e.merger.NoteReset(part, id) }

// Abandon stops all partitions from waiting for the state of a node, because an operator has declared it
// gone. If listed, the node was still a member, and the other nodes are told in the background. Otherwise
// Abandon waits up to a second for them, and reports whether any partition was waiting.
func (e *Manager) Abandon(node string, listed bool) (waited bool) {
	if waited = e.merger.Abandon(node); !listed {
		return e.merger.AbandonAtPeers(e.life, node) || waited
	}
	e.mu.Lock()
	defer e.mu.Unlock()
	if !e.ended {
		e.tasks.Go(func() { e.merger.AbandonAtPeers(e.life, node) })
	}
	return waited
}
