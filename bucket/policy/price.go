package policy

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/cespare/xxhash/v2"

	"github.com/drossel-dev/drossel/bucket"
)

// serviceTierAttribute is the attribute that selects one of PriceCard.ServiceTiers.
const serviceTierAttribute = "service_tier"

// pricer is a compiled Prices.
type pricer struct {
	prices *Prices
	units  []string // the priced units, sorted
	lists  []*priceList
	byName map[uint32]*priceList
	// finder maps an attribute value to an index of lists, plus 1. If exact is not nil, it holds
	// the patterns without a "*" instead of finder, because an imported price file has thousands of
	// them.
	finder *weigher
	exact  map[string]*priceList
	// byModel reports whether prices are selected by the attribute model, and that attribute is not
	// secret.
	byModel bool
}

// A priceList has the prices of one pattern, or of the default, in one service tier.
type priceList struct {
	schedule
	name          uint32 // a hash by which reservations refer to the list
	pattern, tier string
	base          []int64               // the prices of the units without the card
	guessed       []string              // the units that have the highest price in the file, for want of their own
	card          *PriceCard            // or nil
	tiers         map[string]*priceList // all lists of the pattern, if it has service tiers
}

func newPricer(p *Prices, attrs map[string]Attribute) *pricer {
	if p == nil {
		return nil
	}
	fallback := p.fallback()
	r := &pricer{
		prices: p, units: slices.Sorted(maps.Keys(fallback)), byName: map[uint32]*priceList{},
		byModel: p.by() == modelAttribute && !attrs[modelAttribute].Hash,
	}
	r.add("", nil, fallback)
	indexes, exact := map[string]int64{}, map[string]*priceList{}
	for _, pattern := range slices.Sorted(maps.Keys(p.Of)) {
		list := r.add(pattern, p.Of[pattern], fallback)
		indexes[pattern] = int64(len(r.lists))
		if name := r.folded(pattern); !strings.Contains(pattern, "*") && exact[name] == nil {
			exact[name] = list
		}
	}
	const few = 8 // up to this many patterns, a linear scan is faster than a map
	if n := normalizerFor(p.by(), attrs[p.by()], false); len(exact) > few && (n == verbatim || n == asModel) {
		r.exact = exact
		maps.DeleteFunc(indexes, func(pattern string, _ int64) bool { return !strings.Contains(pattern, "*") })
	}
	r.finder = newWeigher(&Weights{By: p.by(), Weights: indexes, Default: 1}, attrs)
	for value := range r.exact { // of two patterns with as many literal characters, the first in order wins
		l := r.lists[r.finder.weight(value)-1]
		if l.pattern != "" && literals(l.pattern) == len(value) && l.pattern < value {
			r.exact[value] = l
		}
	}
	return r
}

// add adds a pattern's lists, one per service tier, and returns the list for no service tier.
func (r *pricer) add(pattern string, prices, fallback map[string]int64) *priceList {
	template := priceList{pattern: pattern, base: make([]int64, len(r.units))}
	for i, unit := range r.units {
		price, ok := prices[unit]
		if !ok {
			price = fallback[unit]
		}
		if _, hasDefault := r.prices.Default[unit]; !ok && !hasDefault && price > 0 {
			template.guessed = append(template.guessed, unit)
		}
		template.base[i] = price
	}
	tiers := []string{""}
	if card, ok := r.prices.cardOf(pattern); ok {
		template.card = &card
		if len(card.ServiceTiers) > 0 {
			template.tiers, tiers = map[string]*priceList{}, append(tiers, slices.Sorted(maps.Keys(card.ServiceTiers))...)
		}
	}
	for _, tier := range tiers {
		list, text := template, pattern
		if tier != "" {
			text += "\x00" + tier
		}
		list.tier, list.schedule = tier, template.card.schedule(r.units, template.base, tier)
		for list.name = uint32(xxhash.Sum64String(text)); r.byName[list.name] != nil; {
			list.name++
		}
		r.byName[list.name] = &list
		if template.tiers != nil {
			template.tiers[tier] = &list
		}
		if tier == "" {
			r.lists = append(r.lists, &list)
		}
	}
	return r.lists[len(r.lists)-1]
}

// folded returns the form in which the values of the attribute are compared.
func (r *pricer) folded(value string) string {
	if r.byModel {
		return foldedModel(value)
	}
	return value
}

func literals(pattern string) int { return len(pattern) - strings.Count(pattern, "*") }

// forTier returns the same pattern's list for a service tier. An unknown tier has the base prices.
func (l *priceList) forTier(tier string) *priceList { return cmp.Or(l.tiers[tier], l.tiers[""], l) }

func (r *pricer) find(value string) *priceList {
	if r.exact != nil {
		if l := r.exact[r.folded(value)]; l != nil {
			return l
		}
	}
	return r.lists[r.finder.weight(value)-1]
}

// list returns the request's price list. p is one of the policies that decide the request.
func (r *pricer) list(p *Policy, req *Request) *priceList {
	l := r.find(p.value(req, r.finder.by))
	if l.tiers != nil {
		return l.forTier(p.value(req, serviceTierAttribute))
	}
	return l
}

// named returns the list with the given name, or the default list if it no longer exists.
func (r *pricer) named(name uint32) *priceList { return cmp.Or(r.byName[name], r.lists[0]) }

// answered returns the prices of the model that answered, or nil if the requested prices still
// apply. Providers answer with a snapshot name, such as large-2026-01-15 for large. Such a name
// must not fall back to the default, or to a less specific pattern than the requested one.
func (r *pricer) answered(requested *priceList, served *Served) *priceList {
	model := served.Model
	if !r.byModel || model == "" {
		return nil
	}
	l := r.find(model)
	if served.isOtherModel {
		return l
	}
	stem := strings.TrimSuffix(modelPattern(requested.pattern), "-latest")
	isLessExact := beginsLike(foldedModel(model), stem) && literals(modelPattern(l.pattern)) <= literals(stem)
	if l.pattern == requested.pattern || literals(l.pattern) == 0 || isLessExact {
		return nil
	}
	return l
}

// beginsLike reports whether a pattern matches some prefix of text.
func beginsLike(text, pattern string) bool {
	first, rest, _ := strings.Cut(pattern, "*")
	text, found := strings.CutPrefix(text, first)
	for found && rest != "" {
		first, rest, _ = strings.Cut(rest, "*")
		_, text, found = strings.Cut(text, first)
	}
	return found
}

// servedList returns the prices of a call that was reserved under the named list.
func (r *pricer) servedList(name uint32, served *Served) *priceList {
	l := r.named(name)
	if served.Model == "" && served.ServiceTier == "" {
		return l
	}
	return cmp.Or(r.answered(l, served), l).forTier(cmp.Or(served.ServiceTier, l.tier))
}

// usedPrice returns the price of a settled reservation, which refers to its price list by name.
// reported is false if used contains no priced unit.
func (r *pricer) usedPrice(name uint32, used map[string]int64, served *Served) (price int64, reported bool) {
	for part, tokens := range served.ByModel(used) {
		amount, isReported := r.modelPrice(name, tokens, &part)
		price = min(price+amount, bucket.MaxTokens)
		reported = reported || isReported
	}
	return price, reported
}

// modelPrice is usedPrice for the usage of one model.
func (r *pricer) modelPrice(name uint32, used map[string]int64, served *Served) (price int64, reported bool) {
	price, _ = r.servedList(name, served).sum(r.units, served, func(unit string) int64 {
		tokens, known := used[unit]
		reported = reported || known
		if unit == Requests && !known {
			return 1
		}
		return tokens
	})
	return price, reported || (served.Extras != nil && price > 0)
}

// cost returns the request's price. p is one of the policies that decide the request.
func (r *pricer) cost(p *Policy, req *Request) (int64, error) {
	var expected Served
	if req.CachedPercent > 0 {
		expected.CacheRead = req.Costs[InputTokens] * int64(req.CachedPercent) / 100
	}
	price, ok := r.list(p, req).sum(r.units, &expected, func(unit string) int64 {
		if unit == Requests {
			return req.RequestCount()
		}
		return req.Costs[unit]
	})
	if ok {
		return price, nil
	}
	value := p.value(req, r.finder.by)
	return 0, fmt.Errorf("%w: costs: at the prices of %s %s, the request costs more than %d, the largest possible limit",
		ErrInvalid, r.finder.by, p.display(r.finder.by, value), int64(maxMoney))
}
