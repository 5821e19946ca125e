package table

import (
	"errors"

	"github.com/drossel-dev/drossel/bucket"
)

// ErrClosed is returned for a key whose partition is closed. The caller should ask the current
// owner.
var ErrClosed = errors.New("this node does not hold the partition")

// Open lets a partition decide checks. New leases carry epoch in their IDs, and existing leases
// keep theirs. The epoch must be higher than any that the partition has had on any node, because
// holders ignore leases from an older epoch. Opening an open partition only changes its epoch.
func (t *Table) Open(part int, epoch uint64) {
	p := &t.parts[part]
	p.mu.Lock()
	defer p.mu.Unlock()
	p.closed, p.epoch = false, epoch
	p.updateReady()
	t.renumber(p)
}

// renumber gives every lender of a partition a new range of lease IDs.
func (t *Table) renumber(p *partition) {
	t.eachHot(p, func(slot []uint64, _ *Group) { p.extras.lenders[lenderIndex(slot[metaWord])].Last = t.leaseIDs(p) })
}

// Close stops a partition from deciding. Take, TakeFor, Lend, Look and Debit fail with ErrClosed
// until it is reopened, but its contents remain and can be copied and swept. Tokens leased to this
// node's own callers return to their buckets, so none are spent after Close returns.
func (t *Table) Close(part int) {
	p := &t.parts[part]
	p.mu.Lock()
	defer p.mu.Unlock()
	p.closed = true
	p.updateReady()
	p.bookings().markRenewals()
	t.pruneHistories(p, 0, true)
	t.eachHot(p, func(slot []uint64, g *Group) {
		var buf [MaxStates]bucket.State
		h := t.loadHot(p, slot, g, &buf)
		latest := h.States[0].Last // Close has no clock, so use the latest instant seen
		for _, s := range h.States {
			latest = max(latest, s.Last)
		}
		h.lender.TakeBack(&h.Group, latest)
		p.storeHot(slot, &h)
	})
}

// Withhold makes Take and TakeEach fail with ErrClosed for the groups of a partition for which
// withheld returns true. withheld is called with the partition locked. Pass nil to stop
// withholding.
func (t *Table) Withhold(part int, withheld func(*Group) bool) {
	p := &t.parts[part]
	p.mu.Lock()
	defer p.mu.Unlock()
	t.withheld[part], p.withholds = withheld, withheld != nil
	p.updateReady()
}

// checkWithheld returns ErrClosed if g is withheld. The partition must be locked.
func (t *Table) checkWithheld(part int, g *Group) error {
	if t.parts[part].withholds && t.withheld[part](g) {
		return ErrClosed
	}
	return nil
}

// enter starts every operation that needs an open partition. It returns ErrClosed, or else ends the
// takeover reserve if that is due.
func (t *Table) enter(p *partition, now bucket.Instant) error {
	if p.closed {
		return ErrClosed
	}
	t.endReserve(p, now)
	return nil
}
