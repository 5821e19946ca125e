package ownership

import (
	"slices"

	"github.com/drossel-dev/drossel/bucket"
)

// In a settled cluster every heartbeat repeats the claims of the last one, and only extends their expiry. So sender and receivers cache the
// claims, and extend one shared expiry instead of visiting each partition. Cached claims are said to stand. Any change that could affect them
// must call revise, which empties the cache. The cache does not change what a machine says or does.

// standing is a cached list of claims, and their shared expiry.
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

// expiry is when authority ends for one partition: the later of its own instant and a shared one.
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

// follow makes s the shared expiry. The present expiry is kept if it is later.
func (e *expiry) follow(s *standing) { *e = expiry{e.at(), s} }

// ownClaims are the claims of this node while all of them are open and have authority.
type ownClaims struct {
	standing
	to      map[string][]Named // as they are said to each node
	keepers map[string]Member  // who had confirmed copies, as they were known then
}

// revise forgets the cached claims. Call it when this node's holdings, known owners or copies change.
func (m *Machine) revise() {
	m.own = nil
	clear(m.learned)
}

// claimsStand says whether the next heartbeat can repeat the cached claims.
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

// stand prepares this node's claims for the cache. It returns nil if any is not open, lacks authority, or was just handed over.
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

// revise forgets the cached votes. Call it when the claim or the heir of a partition changes.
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
