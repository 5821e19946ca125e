package merge

import (
	"context"
	"slices"
	"time"
)

// IsIncomplete reports whether an owned partition is waiting for the state of its former owner or
// replica. It takes no lock.
func (m *Merger) IsIncomplete(part int) bool {
	since := m.parts[part].incomplete.Load()
	return since != 0 && !m.hasHealed(time.UnixMilli(since))
}

// withEntries loads the overrides and API keys of incomplete partitions from the nodes that have
// answered, because an answer may complete its partition. If that fails, the answer is removed, and
// the next round asks again.
func (m *Merger) withEntries(ctx context.Context, answers map[int][]answer) map[int][]answer {
	if m.cfg.LoadEntries == nil {
		return answers
	}
	byNode := make(map[string][]int)
	for part, all := range answers {
		for _, a := range all {
			if m.IsIncomplete(part) && !slices.Contains(byNode[a.node], part) {
				byNode[a.node] = append(byNode[a.node], part)
			}
		}
	}
	for node, parts := range byNode {
		if m.cfg.LoadEntries(ctx, node, parts) == nil {
			continue
		}
		for _, part := range parts {
			answers[part] = slices.DeleteFunc(answers[part], func(a answer) bool { return a.node == node })
			if len(answers[part]) == 0 {
				delete(answers, part)
			}
		}
	}
	return answers
}
