package policy

import (
	"math/bits"
	"slices"

	"github.com/drossel-dev/drossel/bucket"
)

// Terms say how the tokens that a request has used become costs of the limits of a policy. They stand for what is known about the request: a node that
// settles its reservation may not know that.
type Terms struct {
	Limits uint16 // has a bit for each limit that the request takes from
	Weight int64  // of the unit that the policy weighs
	Prices uint32 // names the prices of the request, if a limit counts money
}

// Terms returns those of a request. The policy is one of a Set.
func (p *Policy) Terms(req *Request) (t Terms) {
	for i := range p.Limits {
		if !p.Lacks(i) && (p.applies == nil || p.applies[i].holds(p, req)) {
			t.Limits |= 1 << i
		}
	}
	if t.Weight = 1; p.weigher != nil {
		t.Weight = p.weigher.weight(p.value(req, p.weigher.by))
	}
	if p.pricer != nil { // also without a limit of money: a repeated reservation may refer to a missing one
		t.Prices = p.pricer.list(p, req).name
	}
	return t
}

// UsedCosts returns what used tokens cost each limit, by the terms of their request, and which limits they say nothing of, as bits. What is above
// bucket.MaxTokens counts as that. A price follows from all units that have one, and one that is not said costs nothing, unless none is. The policy is one of a Set.
func (p *Policy) UsedCosts(t Terms, used map[string]int64) (each []int64, unsaid uint16) {
	return p.ServedCosts(t, used, &Served{})
}

// ServedCosts is UsedCosts for a call that was served as served says.
func (p *Policy) ServedCosts(t Terms, used map[string]int64, served *Served) (each []int64, unsaid uint16) {
	each = make([]int64, len(p.Limits))
	for i := range p.Limits {
		unit := unitOf(p.Limits[i].Unit)
		tokens, said := used[unit]
		switch {
		case t.Limits&(1<<i) == 0:
		case p.IsPrice(i):
			if each[i], said = p.pricer.used(t.Prices, used, served); !said {
				unsaid |= 1 << i
			}
		case !said:
			unsaid |= 1 << i
		case p.weigher != nil && p.weigher.unit == unit:
			each[i] = weighed(tokens, t.Weight)
		default:
			each[i] = tokens
		}
	}
	return each, unsaid
}

func weighed(tokens, weight int64) int64 {
	hi, lo := bits.Mul64(uint64(tokens), uint64(weight))
	if hi != 0 || lo > bucket.MaxTokens {
		return bucket.MaxTokens
	}
	return int64(lo)
}

// PricedUnits returns the units that a limit of money depends on, none if there is no such limit. The slice is shared. The policy is one of a Set.
func (p *Policy) PricedUnits() []string {
	if p.pricer == nil || !slices.Contains(p.units, Price) {
		return nil
	}
	return p.pricer.units
}

// LimitsOf returns the limits that count a unit, as bits. The policy is one of a Set.
func (p *Policy) LimitsOf(unit string) (which uint16) {
	for i := range p.Limits {
		if unitOf(p.Limits[i].Unit) == unit {
			which |= 1 << i
		}
	}
	return which
}

// Hold is how much a reservation may hold of a unit: First before it is known what such requests cost, and Most ever.
type Hold struct {
	Unit        string
	First, Most int64
}

// Holds appends what a request may hold of each unit that the limits count, but Requests, or lowers what is there. The policy is one of a Set.
func (p *Policy) Holds(req *Request, holds []Hold) []Hold {
	add := func(unit string, first, most int64) {
		i := slices.IndexFunc(holds, func(h Hold) bool { return h.Unit == unit })
		if i < 0 {
			holds = append(holds, Hold{unit, first, most})
			i = len(holds) - 1
		}
		h := &holds[i]
		h.First, h.Most = max(min(h.First, first), 1), max(min(h.Most, most), 1)
	}
	for i := range p.Limits {
		unit, most := unitOf(p.Limits[i].Unit), p.Limits[i].Most()/int64(max(p.Strict.Shards, 1)) // one shard has it all
		if p.applies != nil && !p.applies[i].holds(p, req) {
			most = bucket.MaxTokens
		}
		switch {
		case p.Lacks(i) || p.Limits[i].InFlight || unit == Requests:
		case p.IsPrice(i):
			prices := p.pricer.list(p, req).schedule[0].prices
			for j, unit := range p.pricer.units {
				if unit == Requests || prices[j] == 0 {
					continue
				}
				affords := weighed(most, million) / prices[j]
				add(unit, min(p.EstimateOf(unit), affords/estimateShare), affords)
			}
		default:
			if p.weigher != nil && p.weigher.unit == unit {
				most /= p.weigher.weight(p.value(req, p.weigher.by))
			}
			add(unit, min(p.EstimateOf(unit), most), most)
		}
	}
	return holds
}

// CheckUsed says what is wrong with the tokens of a settled reservation, by unit. The error wraps ErrInvalid.
func (s *Set) CheckUsed(used map[string]int64) error {
	if s != nil && len(s.sorted) > 0 && s.sorted[0].arePlain(used) {
		return nil
	}
	if _, given := used[Price]; given && s != nil && len(s.sorted) > 0 && s.sorted[0].pricer != nil {
		return givenPrice(s.sorted[0].pricer.units)
	}
	return checkUnits("used: ", used, s.units())
}

// units returns what policies of the set may count, but Requests.
func (s *Set) units() []string {
	if s == nil || len(s.sorted) == 0 {
		return nil
	}
	return s.sorted[0].known
}
