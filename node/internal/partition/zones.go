package partition

import (
	"github.com/drossel-dev/drossel/bucket"
	"github.com/drossel-dev/drossel/node/ownership"
	"github.com/drossel-dev/drossel/transport"
)

// NoteZone records the zone that a peer has named in its hello. Replicas follow in the next round.
func (e *Manager) NoteZone(h transport.Hello) {
	if e.machine != nil {
		e.step(func(bucket.Instant) { e.machine.SetZone(ownership.Member{ID: h.ID, Incarnation: h.Boot}, h.Zone) })
	}
}
