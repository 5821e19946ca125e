package ownership

import (
	"slices"

	"github.com/drossel-dev/drossel/bucket"
)

// In a settled cluster each heartbeat claims what the one before did, and changes nothing but until when those claims count. So its sender, its
// receivers and their voters remember what they have gone through, and move one instant for all partitions. Whatever could change the result of
// going through them again calls revise. A machine says and does the same with and without this.

// standing is a list of claims that was gone through, and until when all of them count.
type standing struct {
	by     Member
	claims []Named
	until  bucket.Instant
}

// isFor says whether a member claims the same again. s may be nil.
func (s *standing) isFor(who Member, claims []Named) bool {
	return s != nil && s.by == who && (isShared(s.claims, claims) || slices.Equal(s.claims, claims))
}

// isShared says whether two lists of claims are the same memory.
func isShared(a, b []Named) bool { return len(a) == len(b) && len(a) > 0 && &a[0] == &b[0] }

// expiry is when something ends for one partition: by its own instant, or by that of the claims which it stands with.
type expiry struct {
	own  bucket.Instant
	with *standing
}

func (e *expiry) at() bucket.Instant {
	if e.with != nil {
		return max(e.own, e.with.until)
	}
	return e.own
}

func (e *expiry) extend(until bucket.Instant) { e.own = max(e.own, until) }

// follow has the expiry move with other claims from now on.
func (e *expiry) follow(s *standing) { *e = expiry{e.at(), s} }

// ownClaims are the claims of this node while all of them are open and have authority.
type ownClaims struct {
	standing
	to      map[string][]Named // as they are said to each node
	keepers map[string]Member  // who had confirmed copies, as they were known then
}

// revise has all claims be gone through again: what this node holds, knows or keeps has changed.
func (m *Machine) revise() {
	m.own = nil
	clear(m.learned)
}

// claimsStand says whether the last heartbeat's claims are those of the next.
func (m *Machine) claimsStand(now bucket.Instant) bool {
	if m.own == nil || now >= m.own.until {
		return false
	}
	for id, was := range m.own.keepers {
		if m.incarnate(id) != was {
			return false
		}
	}
	return true
}

// stand returns this node's claims as ownClaims, or nil if some of them will change by themselves.
func (m *Machine) stand(claims []Named) *ownClaims {
	unsettled := func(n Named) bool { return !n.Live || n.From != Member{} || !m.parts[n.Partition].held.open }
	if m.thorough || len(claims) == 0 || slices.ContainsFunc(claims, unsettled) {
		return nil
	}
	own := &ownClaims{
		standing: standing{m.self, claims, m.parts[claims[0].Partition].held.authority.at()},
		to:       make(map[string][]Named), keepers: make(map[string]Member),
	}
	for _, n := range claims {
		h := m.parts[n.Partition].held
		own.until = min(own.until, h.authority.at())
		own.keepers[h.replica.at.ID] = m.incarnate(h.replica.at.ID)
		h.authority.follow(&own.standing)
	}
	return own
}

// learnClaims takes in the claims of a heartbeat.
func (m *Machine) learnClaims(now bucket.Instant, who Member, hb *Heartbeat) {
	if m.learned[who.ID].isFor(who, hb.Claims) {
		return
	}
	done := !m.thorough && len(hb.Claims) > 0
	for _, n := range hb.Claims {
		c := Claim{Epoch{n.Term, who.Incarnation}, who.ID}
		m.learn(now, n.Partition, c)
		if n.Elsewhere && m.inRange(n.Partition) {
			m.discard(n.Partition, c, hb.Seq)
			done = done && m.parts[n.Partition].copy.Claim.Owner == "" // else a later heartbeat may end it
		}
	}
	if done {
		m.learned[who.ID] = &standing{by: who, claims: hb.Claims}
	}
}

// revise has all claims be voted on again: another claim or an heir has come up.
func (v *voter) revise() { clear(v.standing) }

// stand remembers claims of which none was refused.
func (v *voter) stand(who Member, claims []Named, until bucket.Instant) {
	if v.standing == nil || len(claims) == 0 {
		return
	}
	s := &standing{who, claims, until}
	v.standing[who.ID] = s
	for _, n := range claims {
		if n.Partition >= 0 && n.Partition < len(v.given) {
			v.given[n.Partition].until.follow(s)
		}
	}
}
