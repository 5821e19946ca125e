package denials

import (
	"strings"
	"sync/atomic"
	"time"

	"github.com/drossel-dev/drossel/bucket"
)

// Names has the names of keys that are beyond half of a limit, because their owners know only IDs. A key keeps its place for a minute or two against
// others that hash alike, so a flood of keys makes no garbage. The zero value is ready for use.
type Names struct {
	slots [1 << 14]atomic.Pointer[name]
	round atomic.Int64
}

type name struct {
	id    bucket.ID
	text  string // "" while it is wanted
	round int64
	until time.Time
}

func (n *Names) slot(id bucket.ID) *atomic.Pointer[name] { return &n.slots[id.Lo%uint64(len(n.slots))] }

// Wants says whether Learn should be called for a key.
func (n *Names) Wants(id bucket.ID) bool {
	has := n.slot(id).Load()
	return has == nil || has.id == id && has.text == "" || has.round < n.round.Load()-1
}

// Learn keeps a name until some time.
func (n *Names) Learn(id bucket.ID, text string, until time.Time) {
	n.slot(id).Store(&name{id, strings.Clone(cut(text)), n.round.Load(), until})
}

// Of returns the name of a key, or "".
func (n *Names) Of(id bucket.ID) string {
	if has := n.slot(id).Load(); has != nil && has.id == id {
		return has.text
	}
	return ""
}

// Seek is Of. If the name is not known, it is learned from the key's next request.
func (n *Names) Seek(id bucket.ID) string {
	text := n.Of(id)
	if text == "" {
		n.Learn(id, "", time.Time{})
	}
	return text
}

func (n *Names) remove(which func(*name) bool) {
	for i := range n.slots {
		if has := n.slots[i].Load(); has != nil && which(has) {
			n.slots[i].CompareAndSwap(has, nil)
		}
	}
}
