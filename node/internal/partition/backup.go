package partition

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/drossel-dev/drossel/node/internal/partition/custody"
)

var errNotOpen = errors.New("it is moving, or has not been loaded from disk yet")

// ReadComplete calls read without a lock. It fails unless the owned table had all the state of the
// partition from before that call until after it.
func (m *Manager) ReadComplete(part int, read func() error) error {
	resume := m.cfg.Allowances.Suspend(context.Background(), part)
	defer resume()
	if m.custody.State(part) == custody.Salvaged {
		return errors.New("its database was damaged: restore a backup, or give up what it has lost")
	}
	if m.machine == nil {
		return read()
	}
	before, err := m.completeState(part)
	if err != nil {
		return err
	}
	if err := read(); err != nil {
		return err
	}
	after, err := m.completeState(part)
	if err == nil && after != before {
		return errNotOpen
	}
	return err
}

func (m *Manager) completeState(part int) (*partitionState, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if !m.decides(part) || m.partitions[part].recovery != nil {
		return nil, errNotOpen
	}
	nodes := m.merger.Unmerged(part)
	if m.custody.State(part) != custody.Known {
		if nodes = m.custody.Awaited(part); len(nodes) == 0 {
			return nil, errNotOpen
		}
	}
	if len(nodes) > 0 {
		return nil, fmt.Errorf("its state may be only on %s: start them, or run drossel members rm for each that is gone",
			strings.Join(nodes, " and "))
	}
	return m.partitions[part], nil
}
