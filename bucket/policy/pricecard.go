package policy

import (
	"cmp"
	"fmt"
	"maps"
	"math/bits"
	"slices"

	"github.com/drossel-dev/drossel/bucket"
)

// InputTokens is the unit that counts a prompt. A PriceCard's cache prices and thresholds refer to it.
const InputTokens = "input_tokens"

// The keys of PriceCard.Cache.
const (
	CacheRead    = "read"
	CacheWrite   = "write"
	CacheWrite1h = "write_1h"
)

// MaxPriceCards is how many thresholds, and how many service tiers, a PriceCard may have. A metered
// reservation carries its card in its ID.
const MaxPriceCards = 8

// A PriceCard has the prices of one model that depend on the call. Amounts are as in Prices.
//
// Each card replaces only the prices that it sets. They apply in this order: the model's, its service
// tier's, and then for each threshold that the prompt exceeds the model's and the service tier's.
type PriceCard struct {
	// Units are prices by unit.
	Units map[string]int64 `json:",omitempty"`
	// Cache has the prices of input tokens that were read from the provider's cache or written to it.
	// CacheWrite1h defaults to CacheWrite, and the others to the price of InputTokens.
	Cache map[string]int64 `json:",omitempty"`
	// Media has the prices of tokens that are not text, such as audio_input. Its keys are image, audio or
	// video, followed by _input, _cache_read or _output. They default to the prices of text.
	Media map[string]int64 `json:",omitempty"`
	// Tools has the fee for one use of each hosted tool, such as web_search, in billionths of the currency.
	Tools map[string]int64 `json:",omitempty"`
	// Above has the cards for prompts longer than the given number of tokens. They apply to the
	// whole call, and have no Above or ServiceTiers themselves.
	Above map[int64]PriceCard `json:",omitempty"`
	// ServiceTiers has cards by the provider's service tier. They have no ServiceTiers themselves.
	ServiceTiers map[string]PriceCard `json:",omitempty"`
}

var cacheKinds = [...]string{CacheRead, CacheWrite, CacheWrite1h}

// validate calls report for each problem. priced reports whether any model has a price for a unit.
func (c *PriceCard) validate(where string, priced func(unit string) bool, report func(text string)) {
	amount := func(name string, price int64) {
		if price < 0 || price > bucket.MaxTokens {
			report(fmt.Sprintf("%s%s is %d billionths, want 0 to %d", where, name, price, int64(bucket.MaxTokens)))
		}
	}
	for _, unit := range slices.Sorted(maps.Keys(c.Units)) {
		amount(unit, c.Units[unit])
		if !priced(unit) {
			report(fmt.Sprintf("%s%s has no base price: add one to the model, or correct the name", where, quoted(unit)))
		}
	}
	for _, kind := range slices.Sorted(maps.Keys(c.Cache)) {
		amount("cache: "+kind, c.Cache[kind])
		if !slices.Contains(cacheKinds[:], kind) {
			report(fmt.Sprintf("%scache: unknown field %s: want %s", where, quoted(kind), listed(cacheKinds[:])))
		}
	}
	for _, kind := range slices.Sorted(maps.Keys(c.Media)) {
		amount("media: "+kind, c.Media[kind])
		if !slices.Contains(mediaKinds, kind) {
			report(fmt.Sprintf("%smedia: unknown field %s: want %s", where, quoted(kind), listed(mediaKinds)))
		}
	}
	for _, tool := range slices.Sorted(maps.Keys(c.Tools)) {
		amount("tools: "+tool, c.Tools[tool])
	}
	if len(c.Tools) > maxTools {
		report(fmt.Sprintf("%s%d tools, want at most %d", where, len(c.Tools), maxTools))
	}
	if len(c.Cache)+len(c.Above) > 0 && !priced(InputTokens) {
		report(where + "cache and above refer to the unit input_tokens, which has no price: add one")
	}
	if n := max(len(c.Above), len(c.ServiceTiers)); n > MaxPriceCards {
		report(fmt.Sprintf("%s%d thresholds or service tiers, want at most %d of each", where, n, MaxPriceCards))
		return
	}
	for _, tokens := range slices.Sorted(maps.Keys(c.Above)) {
		switch above, where := c.Above[tokens], fmt.Sprintf("%sabove: %d: ", where, tokens); {
		case tokens < 1:
			report(where + "want a prompt length of at least 1")
		case len(above.Above)+len(above.ServiceTiers) > 0:
			report(where + "want only units, cache, media and tools here: put above inside a service tier instead")
		default:
			above.validate(where, priced, report)
		}
	}
	for _, name := range slices.Sorted(maps.Keys(c.ServiceTiers)) {
		switch tier, where := c.ServiceTiers[name], fmt.Sprintf("%sservice_tiers: %s: ", where, quoted(name)); {
		case nameProblem(name) != "":
			report(where + nameProblem(name))
		case len(tier.ServiceTiers) > 0:
			report(where + "service tiers can't be nested")
		default:
			tier.validate(where, priced, report)
		}
	}
}

// A schedule has the prices of one model in one service tier, by ascending prompt length.
type schedule []step

type step struct {
	above  int64                  // the step applies to longer prompts; the first step to all
	prices []int64                // in the order of the priced units
	cache  [len(cacheKinds)]int64 // -1 if there is no price

	media, tools map[string]int64
}

// schedule compiles the card for a service tier. base has the base prices of units. c may be nil.
func (c *PriceCard) schedule(units []string, base []int64, tierName string) schedule {
	at := step{prices: base, cache: [...]int64{-1, -1, -1}}
	if c == nil {
		return schedule{at}
	}
	tier := c.ServiceTiers[tierName]
	all := schedule{at.with(units, *c).with(units, tier)}
	thresholds := slices.AppendSeq(slices.Collect(maps.Keys(c.Above)), maps.Keys(tier.Above))
	slices.Sort(thresholds)
	for _, tokens := range slices.Compact(thresholds) {
		next := all[len(all)-1].with(units, c.Above[tokens]).with(units, tier.Above[tokens])
		next.above = tokens
		all = append(all, next)
	}
	return all
}

// with returns a copy of s with the prices that c sets.
func (s step) with(units []string, c PriceCard) step {
	s.prices = slices.Clone(s.prices)
	s.media = overlaid(s.media, c.Media)
	s.tools = overlaid(s.tools, c.Tools)
	for i, unit := range units {
		if price, ok := c.Units[unit]; ok {
			s.prices[i] = price
		}
	}
	for i, kind := range cacheKinds {
		if price, ok := c.Cache[kind]; ok {
			s.cache[i] = price
		}
	}
	return s
}

// sum returns the price of a call, rounded up. ok is false if that is above bucket.MaxTokens.
func (s schedule) sum(units []string, served *Served, tokens func(unit string) int64) (price int64, ok bool) {
	at := &s[0]
	if len(s) > 1 {
		prompt := cmp.Or(served.PromptTokens, tokens(InputTokens))
		for i := 1; i < len(s) && prompt > s[i].above; i++ {
			at = &s[i]
		}
	}
	var hi, lo, carry uint64
	add := func(tokens, price int64) {
		h, l := bits.Mul64(uint64(tokens), uint64(price)) // below 2^107
		lo, carry = bits.Add64(lo, l, 0)
		hi, _ = bits.Add64(hi, h, carry)
	}
	var media mediaShare
	if served.Extras != nil {
		media = at.addExtras(served.Extras, add)
	}
	for i, unit := range units {
		left := tokens(unit)
		if served.Extras != nil {
			left = max(left-media.of(unit), 0)
		}
		if served.CacheRead|served.CacheWrite != 0 && unit == InputTokens {
			parts := [...]int64{served.CacheRead - media.cacheRead, served.CacheWrite - served.CacheWrite1h, served.CacheWrite1h}
			if at.cache[2] < 0 {
				parts[1], parts[2] = served.CacheWrite, 0
			}
			for j, part := range parts {
				part = min(max(part, 0), left)
				if at.cache[j] >= 0 {
					add(part, at.cache[j])
					left -= part
				}
			}
		}
		add(left, at.prices[i])
	}
	if hi >= million {
		return bucket.MaxTokens, false
	}
	sum, rest := bits.Div64(hi, lo, million)
	if sum > bucket.MaxTokens || sum == bucket.MaxTokens && rest > 0 {
		return bucket.MaxTokens, false
	}
	return int64(sum + min(rest, 1)), true
}
