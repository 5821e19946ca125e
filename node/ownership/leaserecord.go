package ownership

import (
	"time"

	"github.com/drossel-dev/drossel/bucket"
	"github.com/drossel-dev/drossel/node/internal/base/pace"
)

// unrecordedExtension is the longest extension that a node with a disk grants without a record. A brief
// delay therefore never waits for a write.
const unrecordedExtension = 2 * pace.Step

// A leaseRecord tracks Roster.Extended, which spares an idle cluster the longest wait after a restart
// (rule 18 of DESIGN.md). The zero value suits a node without a disk.
type leaseRecord struct {
	hasDisk     bool
	wasClear    bool // the roster of the previous process has no record
	isWritten   bool
	neededUntil bucket.Instant
}

// allows reports whether an extension may be granted now. It asks for the record before that is needed.
func (r *leaseRecord) allows(now bucket.Instant, fence, extension time.Duration) bool {
	if !r.hasDisk || extension == 0 {
		return true
	}
	r.neededUntil = max(r.neededUntil, now+withDrift(fence+extension))
	return r.isWritten || extension <= unrecordedExtension
}

// longestForgotten returns the longest extension that the previous process may have granted.
func (r *leaseRecord) longestForgotten() time.Duration {
	if r.wasClear {
		return unrecordedExtension
	}
	return pace.MaxSlack
}

func (m pacer) UseDisk(wasClear bool) { m.record = leaseRecord{hasDisk: true, wasClear: wasClear} }

func (m pacer) NeedsRecord(now bucket.Instant) bool {
	r := &m.record
	isInherited := !r.wasClear && m.granted.mayHaveForgotten(now) // the next process must wait too
	if now < r.neededUntil || (isInherited && m.pacing.extensions != pace.Forbidden) {
		return true
	}
	r.isWritten = false // the caller may remove the record
	return false
}

func (m pacer) Recorded() { m.record.isWritten = true }
