package cluster

import (
	"encoding/binary"
	"sync"
	"time"

	"github.com/cespare/xxhash/v2"
)

const (
	// digestLife is how long a node reuses the digest of its own settings.
	digestLife = 500 * time.Millisecond
	// announcementLife is how long the digest of a peer counts. A quiet member repeats it once a second.
	announcementLife = 3 * time.Second
)

// An Agreement knows which peers have the same settings as this node, so that periodic comparisons can skip them.
// Every bundle carries one digest of its sender's settings. Changes do not wait for it: they are pushed. The zero
// value knows no peer.
type Agreement struct {
	sources []func() uint64 // does not change once the node has started

	mu     sync.Mutex
	own    announcement
	byPeer map[string]announcement
}

type announcement struct {
	digest uint64
	at     time.Time
}

// Include adds the digest of one kind of settings. All nodes must call it in the same order, before they start.
// digest must not block.
func (a *Agreement) Include(digest func() uint64) { a.sources = append(a.sources, digest) }

// Digest returns the digest of this node's settings. It is up to half a second old.
func (a *Agreement) Digest() uint64 {
	a.mu.Lock()
	defer a.mu.Unlock()
	if now := time.Now(); now.Sub(a.own.at) >= digestLife {
		var all []byte
		for _, digest := range a.sources {
			all = binary.BigEndian.AppendUint64(all, digest())
		}
		a.own = announcement{xxhash.Sum64(all), now}
	}
	return a.own.digest
}

// Record records the digest that a peer has sent.
func (a *Agreement) Record(peer string, digest uint64) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.byPeer == nil {
		a.byPeer = make(map[string]announcement)
	}
	a.byPeer[peer] = announcement{digest, time.Now()}
}

// Forget forgets the digest of a peer whose connection has ended.
func (a *Agreement) Forget(peer string) {
	a.mu.Lock()
	defer a.mu.Unlock()
	delete(a.byPeer, peer)
}

// Agrees reports whether a peer has recently sent the digest that this node has. Guests send none.
func (a *Agreement) Agrees(peer string) bool {
	own := a.Digest()
	a.mu.Lock()
	defer a.mu.Unlock()
	theirs, ok := a.byPeer[peer]
	return ok && theirs.digest == own && time.Since(theirs.at) < announcementLife
}
