package routing

import (
	"cmp"
	"maps"
	"slices"

	"github.com/cespare/xxhash/v2"

	"github.com/drossel-dev/drossel/ring"
)

// choose returns the nodes that get the seats: those whose names have the lowest hashes, from each zone in
// turn. They are a random sample whatever their age or build, and removing a node never unseats another.
//
// A node announces its zone while it joins. Until then it comes last, instead of counting as a zone of its own.
func choose(nodes []ring.Member, seats int) map[string]bool {
	hasZones := slices.ContainsFunc(nodes, func(n ring.Member) bool { return n.Zone != "" })
	byZone := make(map[string]shortlist)
	var unannounced shortlist
	for _, n := range nodes {
		if n.State == ring.Leaving {
			continue
		}
		c := candidate{xxhash.Sum64String(n.ID), n.ID}
		if hasZones && n.Zone == "" && n.State == ring.Joining {
			unannounced = unannounced.with(c, seats)
		} else {
			byZone[n.Zone] = byZone[n.Zone].with(c, seats)
		}
	}
	chosen := make(map[string]bool)
	zones := slices.Sorted(maps.Keys(byZone))
	for turn := range min(seats, len(nodes)) {
		for _, zone := range zones {
			if best := byZone[zone]; turn < len(best) && len(chosen) < seats {
				chosen[best[turn].id] = true
			}
		}
	}
	for _, c := range unannounced[:min(len(unannounced), seats-len(chosen))] {
		chosen[c.id] = true
	}
	return chosen
}

// oldest returns the n nodes that started first, and are not leaving.
func oldest(nodes []ring.Member, n int) (best shortlist) {
	for _, m := range nodes {
		if m.State != ring.Leaving {
			best = best.with(candidate{m.Boot, m.ID}, n)
		}
	}
	return best
}

type candidate struct {
	rank uint64
	id   string
}

// A shortlist has the candidates with the lowest ranks, in order.
type shortlist []candidate

// with adds a candidate, and keeps at most n.
func (s shortlist) with(c candidate, n int) shortlist {
	if len(s) == n && c.rank > s[n-1].rank {
		return s
	}
	i, _ := slices.BinarySearchFunc(s, c, func(a, b candidate) int {
		return cmp.Or(cmp.Compare(a.rank, b.rank), cmp.Compare(a.id, b.id))
	})
	s = slices.Insert(s, i, c)
	return s[:min(len(s), n)]
}
