package policy

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/drossel-dev/drossel/bucket"
)

// Price is the unit of money, counted in billionths of the currency (see PriceScale). A request's
// cost in it is computed from Prices. In a set without Prices it is an ordinary unit.
const Price = "price"

// million is the quantity of a unit that a price refers to.
const million = 1_000_000

// Prices sets the price of each unit by the value of an attribute, such as the price of input
// tokens by model. A price is per million of the unit, in billionths of the currency, 0 to
// bucket.MaxTokens. A request's total is rounded up to a billionth.
//
// Nothing is free by accident. If a pattern has no price for a unit, Default applies. If Default
// has none either, the highest price of that unit applies.
type Prices struct {
	// By names the attribute that selects the prices. "" means "model". If it is absent, Default
	// applies.
	By string
	// Of maps patterns to prices by unit. A "*" matches any text. If several patterns match, the
	// one with the most literal characters wins.
	Of map[string]map[string]int64
	// Default has the prices by unit if no pattern matches.
	Default map[string]int64
	// Cards has the prices that depend on the call, by pattern of Of, or at "" for Default.
	Cards map[string]PriceCard
}

// modelAttribute is the default of Prices.By.
const modelAttribute = "model"

// by returns the attribute that selects the prices.
func (p *Prices) by() string {
	if p.By == "" {
		return modelAttribute
	}
	return p.By
}

// validate calls report for each problem, with its pattern ("" for the default) and its unit, if
// any.
func (p *Prices) validate(report func(pattern, unit, text string)) {
	if p == nil {
		return
	}
	if problem := nameProblem(p.by()); problem != "" {
		report("", "", "by: "+problem)
	}
	if len(p.Of) == 0 && len(p.Default) == 0 {
		report("", "", `empty, want at least one price, such as {"large-*": {input_tokens: 3, output_tokens: 15}, `+
			`default: {input_tokens: 0.2, output_tokens: 0.8}}`)
	}
	check := func(pattern string, prices map[string]int64) {
		for _, unit := range slices.Sorted(maps.Keys(prices)) {
			switch problem := nameProblem(unit); {
			case problem != "":
				report(pattern, unit, problem)
			case unit == Price:
				report(pattern, unit, "the unit price can't have a price: "+
					"name the unit that is billed, such as input_tokens")
			case prices[unit] < 0 || prices[unit] > bucket.MaxTokens:
				report(pattern, unit, fmt.Sprintf("%s is %d billionths, want 0 to %d",
					unit, prices[unit], int64(bucket.MaxTokens)))
			}
		}
	}
	check("", p.Default)
	for _, pattern := range slices.Sorted(maps.Keys(p.Of)) {
		if len(pattern) > MaxNameBytes {
			report(pattern, "", fmt.Sprintf("a pattern of %d bytes, want at most %d", len(pattern), MaxNameBytes))
		}
		check(pattern, p.Of[pattern])
	}
	fallback := p.fallback()
	priced := func(unit string) bool { _, ok := fallback[unit]; return ok }
	for _, pattern := range slices.Sorted(maps.Keys(p.Cards)) {
		if _, ok := p.Of[pattern]; !ok && pattern != "" {
			report(pattern, "", "it has a price card but no base prices: add them")
		}
		card, where := p.Cards[pattern], ""
		if pattern == "" {
			where = "default: "
		}
		card.validate(where, priced, func(text string) { report(pattern, "", text) })
	}
}

// fallback returns, for each priced unit, the price that applies if a pattern has none.
func (p *Prices) fallback() map[string]int64 {
	highest := map[string]int64{}
	for _, prices := range p.Of {
		for unit, price := range prices {
			highest[unit] = max(highest[unit], price)
		}
	}
	maps.Copy(highest, p.Default)
	return highest
}

// countedAs returns the units that requests must supply for limits of the given units. It replaces
// Price with the priced units.
func (r *pricer) countedAs(units []string) []string {
	if r == nil || !slices.Contains(units, Price) {
		return units
	}
	all := append(slices.DeleteFunc(slices.Clone(units), func(unit string) bool { return unit == Price }), r.units...)
	slices.Sort(all)
	return slices.Compact(all)
}

// IsPrice reports whether limit i counts money, in billionths of the currency.
func (p *Policy) IsPrice(i int) bool { return p.priced && p.Limits[i].Unit == Price }

// LimitText formats limit i for display, in the terms of the policy file.
func (p *Policy) LimitText(i int) string {
	l, starts := &p.Limits[i], ""
	if l.StartsBy != "" {
		starts = ", starts " + l.StartsBy
	}
	switch {
	case l.Credits:
		return p.creditsText(i)
	case l.Learned:
		return l.learnedText()
	case l.InFlight:
		return "in_flight " + formatCount(l.Burst)
	case p.IsPrice(i):
		return formatLimit(l.Limit, formatMoney, formatMoney) + starts + l.notifyText()
	default:
		return FormatLimit(l.Limit) + starts + l.notifyText()
	}
}

// explicitPriceError returns the error for a request that supplies its own price.
func explicitPriceError(units []string) error {
	return mismatch{fmt.Errorf("%w: costs: the price is computed from the configured prices and the costs in %s: %s",
		ErrInvalid, strings.Join(units, ", "), noPriceWanted)}
}
