package allowance

import (
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/drossel-dev/drossel/bucket"
)

// A session is an owner's record of one holder.
type session struct {
	node    string
	overdue atomic.Bool // its term has ended without an answer to a recall

	serving sync.Mutex // guards this group
	epoch   uint64     // 0 after a write-off
	number  uint64     // of the last report
	reply   []byte     // to that report
	shares  int

	// ledger.mu guards this group.
	owed        map[bucket.ID]struct{} // recalled, and not yet returned
	voided      map[bucket.ID]struct{} // recalled and written off, which no reply has listed yet
	misinformed map[bucket.ID]struct{} // keys whose level the next reply corrects
	owedSince   time.Duration
	lastReport  time.Duration
	lastContact time.Duration // includes repeated reports
}

func (l *ledger) sessionOf(process, node string) *session {
	l.mu.Lock()
	defer l.mu.Unlock()
	s := l.sessions[process]
	if s == nil {
		s = &session{node: node, owed: make(map[bucket.ID]struct{}), misinformed: make(map[bucket.ID]struct{})}
		s.voided = make(map[bucket.ID]struct{})
		l.sessions[process] = s
	}
	s.lastContact = l.Elapsed()
	return s
}

// supervise repeats recalls, and gives up on silent holders. It returns when to call it again.
func (l *ledger) supervise() (next time.Duration) {
	l.mu.Lock()
	sessions := maps.Clone(l.sessions)
	l.mu.Unlock()
	next = unusedFor
	for process, s := range sessions {
		next = min(next, l.superviseOne(process, s))
	}
	return next
}

// superviseOne is supervise for one holder.
func (l *ledger) superviseOne(process string, s *session) (next time.Duration) {
	s.serving.Lock()
	defer s.serving.Unlock()
	l.mu.Lock()
	now := l.Elapsed()
	silence := now - max(s.lastReport, s.owedSince)
	untilWriteOff := s.lastReport + writeOffAfter - now
	recalled := append(firstKeys(s.owed, 1), firstKeys(s.voided, 1)...)
	isRepeatDue := now-s.owedSince >= superviseInterval
	isForgotten := now-s.lastContact > forgetAfter
	if isForgotten {
		delete(l.sessions, process)
	}
	l.mu.Unlock()

	// Silence may be a lull in traffic, after which the allowances are needed again. So a holder loses all
	// of them only if it has also ignored a recall.
	hasIgnoredRecall := len(recalled) > 0 && (s.overdue.Load() || silence > writeOffAfter)
	if isForgotten || (hasIgnoredRecall && untilWriteOff <= 0) {
		l.writeOff(s)
		return unusedFor
	}
	if len(recalled) == 0 {
		return unusedFor
	}
	// One notice is enough: it triggers a report, whose reply lists the other recalls.
	if isRepeatDue {
		l.notify(s.node, recalled[0])
	}
	if untilWriteOff <= 0 {
		l.voidRecalled(s)
		return term
	}
	if silence > overdueAfter && !s.overdue.Swap(true) {
		l.stopWaitingFor(s)
	}
	return min(superviseInterval, untilWriteOff)
}

// stopWaitingFor releases the operations that wait only for overdue holders such as s. s.serving
// must be held.
func (l *ledger) stopWaitingFor(s *session) {
	l.mu.Lock()
	owed := slices.Collect(maps.Keys(s.owed))
	l.mu.Unlock()
	for _, id := range owed {
		ps := &l.parts[l.PartitionOf(id)]
		ps.Lock()
		ps.promises[id].releaseWaiters() // only a holder of s.serving ends the share
		ps.Unlock()
	}
}

// voidRecalled ends the recalled allowances of a holder that can no longer spend them. The reply that
// renews its term lists them. s.serving must be held.
func (l *ledger) voidRecalled(s *session) {
	l.mu.Lock()
	owed := slices.Collect(maps.Keys(s.owed))
	maps.Copy(s.voided, s.owed)
	l.mu.Unlock()
	for _, id := range owed {
		ps := &l.parts[l.PartitionOf(id)]
		ps.Lock()
		p := ps.promises[id] // only a holder of s.serving ends the share
		l.endShare(ps, id, p, p.indexOf(s))
		ps.Unlock()
	}
}

// writeOff ends all allowances of a holder that can no longer spend them. s.serving must be held.
func (l *ledger) writeOff(s *session) {
	s.epoch = 0
	l.mu.Lock()
	clear(s.voided) // the next epoch voids all
	l.mu.Unlock()
	for part := 0; s.shares > 0; part++ {
		ps := &l.parts[part]
		ps.Lock()
		for id, p := range ps.promises {
			if i := p.indexOf(s); i >= 0 {
				l.endShare(ps, id, p, i)
			}
		}
		ps.Unlock()
	}
}

// takeKeys removes up to n keys from a set, and returns them.
func takeKeys(set map[bucket.ID]struct{}, n int) []bucket.ID {
	ids := firstKeys(set, n)
	for _, id := range ids {
		delete(set, id)
	}
	return ids
}

// firstKeys returns up to n keys of a set.
func firstKeys(set map[bucket.ID]struct{}, n int) []bucket.ID {
	ids := make([]bucket.ID, 0, min(n, len(set)))
	for id := range set {
		if len(ids) == n {
			break
		}
		ids = append(ids, id)
	}
	return ids
}
