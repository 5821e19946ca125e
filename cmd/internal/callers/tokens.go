package callers

import (
	"crypto/sha256"
	"sync"
)

// Tokens maps the hashes of access tokens to callers. Entries are never removed, because only
// accepted tokens are added. The zero value is ready to use, and safe for concurrent use.
type Tokens struct {
	mu     sync.RWMutex
	byHash map[[sha256.Size]byte]*Caller
}

// Caller returns the caller for a token hash, creating it on first use.
func (t *Tokens) Caller(hash [sha256.Size]byte) *Caller {
	t.mu.RLock()
	c := t.byHash[hash]
	t.mu.RUnlock()
	if c != nil {
		return c
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	if c = t.byHash[hash]; c == nil {
		if t.byHash == nil {
			t.byHash = make(map[[sha256.Size]byte]*Caller)
		}
		c = new(Caller)
		t.byHash[hash] = c
	}
	return c
}
