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
		l.sessions[process] = s
	}
	s.lastContact = l.Elapsed()
	return s
}

// supervise repeats recalls, and gives up on silent holders. It reports whether a recall is still open.
func (l *ledger) supervise() (recalling bool) {
	l.mu.Lock()
	sessions := maps.Clone(l.sessions)
	l.mu.Unlock()
	for process, s := range sessions {
		if l.superviseOne(process, s) {
			recalling = true
		}
	}
	return recalling
}

func (l *ledger) superviseOne(process string, s *session) (recalling bool) {
	s.serving.Lock()
	defer s.serving.Unlock()
	l.mu.Lock()
	now := l.Elapsed()
	silence := now - max(s.lastReport, s.owedSince)
	owed := firstKeys(s.owed, 1)
	isForgotten := now-s.lastContact > forgetAfter
	if isForgotten {
		delete(l.sessions, process)
	}
	l.mu.Unlock()

	if isForgotten || (len(owed) > 0 && silence > writeOffAfter) {
		l.writeOff(s)
		return false
	}
	if len(owed) == 0 {
		return false
	}
	l.notify(s.node, owed[0])
	if silence > overdueAfter && !s.overdue.Swap(true) {
		l.stopWaitingFor(s)
	}
	return true
}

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

// writeOff ends all allowances of a holder that can no longer spend them. s.serving must be held.
func (l *ledger) writeOff(s *session) {
	s.epoch = 0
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

// firstKeys returns up to n keys of a set.
func firstKeys(set map[bucket.ID]struct{}, n int) (ids []bucket.ID) {
	for id := range set {
		if len(ids) == n {
			break
		}
		ids = append(ids, id)
	}
	return ids
}
