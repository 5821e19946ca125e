package denials

import (
	"strings"
	"sync/atomic"
	"time"

	"github.com/drossel-dev/drossel/bucket"
)

// Names maps the IDs of keys that have used more than half of a limit to their names, because
// owners know only IDs. It is a direct-mapped cache. A key cannot be evicted for a minute or two,
// so that a flood of keys causes no allocations. The zero value is ready for use.
type Names struct {
	slots [1 << 14]atomic.Pointer[name]
	round atomic.Int64
}

type name struct {
	id    bucket.ID
	text  string // "" if Seek has requested the name
	round int64
	until time.Time
}

func (n *Names) slot(id bucket.ID) *atomic.Pointer[name] { return &n.slots[id.Lo%uint64(len(n.slots))] }

// Wants reports whether the caller should call Learn for a key.
func (n *Names) Wants(id bucket.ID) bool {
	cur := n.slot(id).Load()
	return cur == nil || cur.id == id && cur.text == "" || cur.round < n.round.Load()-1
}

// Learn stores the name of a key until the given time.
func (n *Names) Learn(id bucket.ID, text string, until time.Time) {
	n.slot(id).Store(&name{id, strings.Clone(truncate(text)), n.round.Load(), until})
}

// Of returns the name of a key, or "".
func (n *Names) Of(id bucket.ID) string {
	if cur := n.slot(id).Load(); cur != nil && cur.id == id {
		return cur.text
	}
	return ""
}

// Seek is like Of, but requests an unknown name, so that it is learned from the key's next request.
func (n *Names) Seek(id bucket.ID) string {
	text := n.Of(id)
	if text == "" {
		n.Learn(id, "", time.Time{})
	}
	return text
}

func (n *Names) remove(match func(*name) bool) {
	for i := range n.slots {
		if cur := n.slots[i].Load(); cur != nil && match(cur) {
			n.slots[i].CompareAndSwap(cur, nil)
		}
	}
}
