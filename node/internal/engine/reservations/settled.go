package reservations

// settled holds the numbers of the reservations that were settled at this node, by the minute in which
// their term ends. The zero value is ready for use.
//
// A number takes 10 to 20 bytes: about 15 MB for 1,000 settlements a second with a term of 15 minutes.
type settled struct {
	ends  map[int64]map[uint64]struct{}
	count int
}

const (
	// maxSettled bounds the numbers of a shard: 2 million in all, at most 40 MB. Beyond that, those that
	// expire first are evicted. If one of them is settled again, it is charged again.
	maxSettled = 1 << 21 / shards
	// slack is how many minutes numbers are kept beyond their term, because the clocks of nodes may
	// differ.
	slack = 2
)

func (s *settled) add(number uint64, ends int64) {
	minute := ends / 60
	if s.count >= maxSettled {
		s.forgetFirst()
	}
	if s.ends == nil {
		s.ends = make(map[int64]map[uint64]struct{})
	}
	of := s.ends[minute]
	if of == nil {
		of = make(map[uint64]struct{}, len(s.ends[minute-1]))
		s.ends[minute] = of
	}
	of[number] = struct{}{}
	s.count++
}

// has reports whether a number was settled. The terms of two IDs of one reservation may end seconds
// apart.
func (s *settled) has(number uint64, ends int64) bool {
	for minute := ends/60 - 1; minute <= ends/60+1; minute++ {
		if _, ok := s.ends[minute][number]; ok {
			return true
		}
	}
	return false
}

// forget drops the numbers whose term has ended by a Unix time.
func (s *settled) forget(now int64) {
	for minute := range s.ends {
		if minute+slack < now/60 {
			s.drop(minute)
		}
	}
}

func (s *settled) forgetFirst() {
	first := int64(0)
	for minute := range s.ends {
		if first == 0 || minute < first {
			first = minute
		}
	}
	s.drop(first)
}

func (s *settled) drop(minute int64) {
	s.count -= len(s.ends[minute])
	delete(s.ends, minute)
}
