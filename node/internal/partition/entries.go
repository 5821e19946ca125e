package partition

import (
	"context"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/drossel-dev/drossel/bucket/table"
	"github.com/drossel-dev/drossel/node/internal/base/clock"
	"github.com/drossel-dev/drossel/node/internal/cluster"
)

// Overrides and API keys, the entries of a table, are stored apart from the buckets. A disk counts
// as read only once its entries are in the table too, or valid API keys would be rejected.

// loadCheckInterval is how often a node whose entries are being loaded is checked for silence.
const loadCheckInterval = time.Second

// loadEntries loads the entries of recovering partitions from the disks in found. Nodes that fail
// are moved to found.missing.
func (m *Manager) loadEntries(ctx context.Context, waiting map[int]*recovery, found *diskContents) {
	parts := slices.Sorted(maps.Keys(waiting))
	isCurrent := func(part int) bool { return m.partitions[part].recovery == waiting[part] }
	// This node's disk comes first, so that its entries are not written to it again.
	if err := m.loadEntriesFrom(ctx, m.cfg.Name, parts, isCurrent); err != nil && ctx.Err() == nil {
		m.log.Error("cannot read overrides and API keys from this node's disk, so only the other nodes' disks "+
			"are used; check the health of the disk", "error", err)
	}
	others := slices.DeleteFunc(slices.Clone(found.nodes), func(node string) bool { return node == m.cfg.Name })
	_, errs := cluster.FanOut(others, func(node string) (cluster.None, error) {
		return cluster.None{}, m.loadEntriesFrom(ctx, node, parts, isCurrent)
	})
	found.nodes = slices.DeleteFunc(found.nodes, func(node string) bool { return errs[node] != nil })
	found.missing = append(found.missing, slices.Sorted(maps.Keys(errs))...)
}

// loadLateEntries loads the entries of open partitions from a disk that their recovery has missed.
func (m *Manager) loadLateEntries(ctx context.Context, node string, parts []int) error {
	var closed error
	err := m.loadEntriesFrom(ctx, node, parts, func(part int) bool {
		if !m.partitions[part].open {
			closed = table.ErrClosed
		}
		return m.partitions[part].open
	})
	if err != nil {
		return err
	}
	return closed
}

// loadEntriesFrom loads the entries on one node's disk into those partitions for which accepts
// returns true. accepts is called with m.mu held. A slow node is waited for, and a silent one is not.
func (m *Manager) loadEntriesFrom(ctx context.Context, node string, parts []int, accepts func(part int) bool) error {
	if m.cfg.LoadEntries == nil {
		return nil
	}
	var watcher sync.WaitGroup
	defer watcher.Wait()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	local := node == m.cfg.Name
	watcher.Go(func() {
		wasSilent := false
		clock.Poll(ctx, loadCheckInterval, func() {
			silent := !local && m.isSilent(node)
			if silent && wasSilent {
				cancel()
			}
			wasSilent = silent
		})
	})
	return m.cfg.LoadEntries(ctx, node, parts, func(part int, entries []table.Entry) {
		m.mu.Lock()
		defer m.mu.Unlock()
		if accepts(part) {
			m.owned.LoadEntries(part, entries, local)
		}
	})
}
