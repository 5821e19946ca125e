package policy

import (
	"fmt"
	"maps"
	"math/bits"
	"slices"
	"strings"

	"github.com/cespare/xxhash/v2"

	"github.com/drossel-dev/drossel/bucket"
)

// Price is the unit that Prices make: what a request costs in money. A limit of it counts billionths of the currency (PriceScale), and so does a request
// cost it. In a set without Prices it is a unit like any other.
const Price = "price"

// million is for how many of a unit a price is.
const million = 1_000_000

// Prices say what units cost, by the value of an attribute: of input tokens of one model, say. Each is for a million of the unit, in billionths of the
// currency (PriceScale), 0 to bucket.MaxTokens. What a request costs is rounded up to a billionth once.
//
// Nothing is free by mistake. A unit that the prices of a value lack costs what Default says, or if that lacks it too, as much as the dearest.
type Prices struct {
	// By is the attribute; "" is "model". If a request lacks it, Default counts.
	By string
	// Of are prices by unit, by pattern of the value, in which each "*" stands for any text. Of several patterns that match the one with the most other
	// characters counts.
	Of map[string]map[string]int64
	// Default are those where no pattern matches.
	Default map[string]int64
}

// modelAttribute is the attribute that prices go by if they name none.
const modelAttribute = "model"

// by returns the attribute that the prices go by.
func (p *Prices) by() string {
	if p.By == "" {
		return modelAttribute
	}
	return p.By
}

// wrong says all that is wrong with the prices. of is the pattern, "" for the default, and unit that of the price, or "".
func (p *Prices) wrong(say func(of, unit, text string)) {
	if p == nil {
		return
	}
	if wrong := wrongName(p.by()); wrong != "" {
		say("", "", "by: "+wrong)
	}
	if len(p.Of) == 0 && len(p.Default) == 0 {
		say("", "", `none, want some, such as {"large-*": {input_tokens: 3, output_tokens: 15}, default: {input_tokens: 0.2, output_tokens: 0.8}}`)
	}
	check := func(of string, prices map[string]int64) {
		for _, unit := range slices.Sorted(maps.Keys(prices)) {
			switch wrong := wrongName(unit); {
			case wrong != "":
				say(of, unit, wrong)
			case unit == Price:
				say(of, unit, "a price can't have a price itself: name what is counted, such as input_tokens")
			case prices[unit] < 0 || prices[unit] > bucket.MaxTokens:
				say(of, unit, fmt.Sprintf("%s is %d billionths, want 0 to %d", unit, prices[unit], int64(bucket.MaxTokens)))
			}
		}
	}
	check("", p.Default)
	for _, pattern := range slices.Sorted(maps.Keys(p.Of)) {
		if len(pattern) > MaxNameBytes {
			say(pattern, "", fmt.Sprintf("a pattern of %d bytes, want at most %d", len(pattern), MaxNameBytes))
		}
		check(pattern, p.Of[pattern])
	}
}

// pricer is Prices made ready.
type pricer struct {
	of    *Prices
	units []string // that have a price, sorted
	// finder says which of the lists counts for a value, from 1.
	finder *weigher
	lists  [][]int64 // prices of the units, in their order
	names  []uint32  // of the lists, by which reservations know them
}

func newPricer(p *Prices, kinds map[string]Attribute) *pricer {
	if p == nil {
		return nil
	}
	dearest := maps.Clone(p.Default)
	if dearest == nil {
		dearest = map[string]int64{}
	}
	for _, prices := range p.Of {
		for unit, price := range prices {
			if _, said := p.Default[unit]; !said {
				dearest[unit] = max(dearest[unit], price)
			}
		}
	}
	out := &pricer{of: p, units: slices.Sorted(maps.Keys(dearest))}
	add := func(of string, prices map[string]int64) {
		out.names = append(out.names, uint32(xxhash.Sum64String(of)))
		list := make([]int64, len(out.units))
		for i, unit := range out.units {
			price, said := prices[unit]
			if !said {
				price = dearest[unit]
			}
			list[i] = price
		}
		out.lists = append(out.lists, list)
	}
	add("", nil)
	which := map[string]int64{}
	for _, pattern := range slices.Sorted(maps.Keys(p.Of)) {
		add(pattern, p.Of[pattern])
		which[pattern] = int64(len(out.lists))
	}
	out.finder = newWeigher(&Weights{By: p.by(), Weights: which, Default: 1}, kinds)
	return out
}

// list returns which list of prices counts for a request. p is one of the policies that decide it.
func (r *pricer) list(p *Policy, req *Request) int {
	return int(r.finder.weight(p.value(req, r.finder.by)) - 1)
}

// sum returns what tokens of the units cost by a list of prices; false if that is above bucket.MaxTokens.
func (r *pricer) sum(list int, tokens func(unit string) int64) (int64, bool) {
	var hi, lo, carry uint64
	for i, unit := range r.units {
		h, l := bits.Mul64(uint64(tokens(unit)), uint64(r.lists[list][i])) // below 2^107
		lo, carry = bits.Add64(lo, l, 0)
		hi, _ = bits.Add64(hi, h, carry)
	}
	if hi >= million {
		return bucket.MaxTokens, false
	}
	price, rest := bits.Div64(hi, lo, million)
	if rest > 0 {
		price++
	}
	return int64(min(price, bucket.MaxTokens)), price <= bucket.MaxTokens
}

// used returns what used tokens cost by the list of a name, or by the default if there is none any more; false if none of them has a price.
func (r *pricer) used(name uint32, used map[string]int64) (price int64, said bool) {
	price, _ = r.sum(max(0, slices.Index(r.names, name)), func(unit string) int64 {
		tokens, known := used[unit]
		if said = said || known; unit == Requests && !known {
			return 1
		}
		return tokens
	})
	return price, said
}

// cost returns what a request costs in money. p is one of the policies that decide it.
func (r *pricer) cost(p *Policy, req *Request) (int64, error) {
	price, ok := r.sum(r.list(p, req), func(unit string) int64 {
		if unit == Requests {
			return max(req.Cost, req.Costs[unit], 1)
		}
		return req.Costs[unit]
	})
	if ok {
		return price, nil
	}
	value := p.value(req, r.finder.by)
	return 0, fmt.Errorf("%w: costs: by the prices of %s %s they are above %d, the most that a limit can have", ErrInvalid, r.finder.by, p.shown(r.finder.by, value),
		int64(maxMoney))
}

// countedAs returns the units that a request has to bring for limits that count these: for a price those that have one.
func (r *pricer) countedAs(units []string) []string {
	if r == nil || !slices.Contains(units, Price) {
		return units
	}
	all := append(slices.DeleteFunc(slices.Clone(units), func(unit string) bool { return unit == Price }), r.units...)
	slices.Sort(all)
	return slices.Compact(all)
}

// IsPrice says whether limit i counts money, in billionths of the currency.
func (p *Policy) IsPrice(i int) bool { return p.priced && p.Limits[i].Unit == Price }

// LimitText returns the numbers of limit i for people to read, in the words of YAML.
func (p *Policy) LimitText(i int) string {
	l, starts := &p.Limits[i], ""
	if l.StartsBy != "" {
		starts = ", starts " + l.StartsBy
	}
	switch {
	case l.Learned:
		return l.learnedText()
	case l.InFlight:
		return "in_flight " + formatCount(l.Burst)
	case p.IsPrice(i):
		return formatLimit(l.Limit, formatMoney, formatMoney) + starts
	default:
		return FormatLimit(l.Limit) + starts
	}
}

// givenPrice is the error about a request that says its price itself.
func givenPrice(units []string) error {
	return mismatch{fmt.Errorf("%w: costs: the price follows from the prices of the policies and the costs in %s: %s", ErrInvalid, strings.Join(units, ", "), noPriceWanted)}
}
