package shed

import (
	"hash/maphash"
	"sync/atomic"

	"github.com/drossel-dev/drossel/bucket/policy"
)

var seed = maphash.MakeSeed()

// A deniedSet holds the hashes of requests whose last decision was a denial. A colliding request evicts the
// previous one. It decides nothing, so a stale entry only spares a request its refusal.
type deniedSet struct{ slots [1 << 14]atomic.Uint64 }

func (s *deniedSet) slot(req *policy.Request) (*atomic.Uint64, uint64) {
	hash := maphash.Comparable(seed, [2]string{req.Policy, req.Key})
	for _, part := range req.Parts {
		hash = 31*hash + maphash.String(seed, part)
	}
	for name, value := range req.Attributes {
		if name != "route" { // a gateway sends the whole path, which differs between the requests of a flood
			hash += maphash.Comparable(seed, [2]string{name, value})
		}
	}
	return &s.slots[hash%uint64(len(s.slots))], hash
}

func (s *deniedSet) record(req *policy.Request, allowed bool) {
	slot, hash := s.slot(req)
	switch has := slot.Load() == hash; {
	case allowed && has:
		slot.Store(0)
	case !allowed && !has:
		slot.Store(hash)
	}
}

func (s *deniedSet) has(req *policy.Request) bool {
	slot, hash := s.slot(req)
	return slot.Load() == hash
}
