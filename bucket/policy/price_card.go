package policy

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/drossel-dev/drossel/bucket"
)

// Extras is the usage of a call that providers price differently from text.
type Extras struct {
	// Media has tokens by the keys of PriceCard.Media. They are included in the used input_tokens and
	// output_tokens. Those read from the cache are included in Served.CacheRead, and not in MEDIUM_input.
	Media map[string]int64 `json:"media,omitempty"`
	// Tools has the uses of each tool that the provider has run, by the keys of PriceCard.Tools.
	Tools map[string]int64 `json:"tools,omitempty"`
	// Models has the tokens of other models that took part in the call, such as an advisor. They are included
	// in the call's tokens. Package api does not send them, and marks the settlement as an estimate instead.
	Models []ModelUsage `json:"models,omitempty"`
}

const (
	outputTokens = "output_tokens"
	// perPrompt ends the name of a fee that is charged once, however often a call uses the tool.
	perPrompt = "_per_prompt"

	maxTools    = 32
	maxToolUses = million
)

var mediaKinds = mediaGrammar.fields

// premiumTiers are the service tiers that cost more than the base prices. "us" is Anthropic's inference_geo.
var premiumTiers = []string{"priority", "fast", "ultrafast", "us"}

func (e *Extras) validate() error {
	if e == nil {
		return nil
	}
	for kind, tokens := range e.Media {
		if !slices.Contains(mediaKinds, kind) || tokens < 0 || tokens > bucket.MaxTokens {
			return fmt.Errorf("%w: served: media: %s is %d, want 0 to %d tokens of %s",
				ErrInvalid, quoted(kind), tokens, int64(bucket.MaxTokens), strings.Join(mediaKinds, ", "))
		}
	}
	for tool, uses := range e.Tools {
		if len(e.Tools) > maxTools || len(tool) > MaxNameBytes || uses < 0 || uses > maxToolUses {
			return fmt.Errorf("%w: served: tools: want at most %d names of up to %d bytes, each with 0 to %d uses",
				ErrInvalid, maxTools, MaxNameBytes, maxToolUses)
		}
	}
	return validateModels(e.Models)
}

// baseTool returns the tool of a fee's name, which may end in a context size or in perPrompt.
func baseTool(name string) string {
	for _, suffix := range [...]string{perPrompt, "_low", "_high"} {
		name = strings.TrimSuffix(name, suffix)
	}
	return name
}

// cardOf returns the card of a pattern, with the default's fees for the tools that it does not list.
func (p *Prices) cardOf(pattern string) (card PriceCard, ok bool) {
	card, ok = p.Cards[pattern]
	if len(p.Cards[""].Tools) == 0 {
		return card, ok
	}
	fees := maps.Clone(p.Cards[""].Tools)
	for own := range card.Tools {
		if tool := strings.TrimSuffix(own, perPrompt); tool == baseTool(own) {
			maps.DeleteFunc(fees, func(name string, _ int64) bool { return baseTool(name) == tool })
		}
	}
	card.Tools = overlaid(fees, card.Tools)
	return card, true
}

// overlaid returns the prices of base, replaced by those of top. It modifies neither.
func overlaid(base, top map[string]int64) map[string]int64 {
	if len(top) == 0 {
		return base
	}
	all := make(map[string]int64, len(base)+len(top))
	maps.Copy(all, base)
	maps.Copy(all, top)
	return all
}

// fee returns the price of one use of a tool, and how many of the uses are charged.
func (s *step) fee(tool string, uses int64) (price, charged int64, ok bool) {
	if price, ok = s.tools[tool]; ok {
		return price, uses, true
	}
	if price, ok = s.tools[baseTool(tool)]; ok {
		return price, uses, true
	}
	price, ok = s.tools[baseTool(tool)+perPrompt]
	return price, min(uses, 1), ok
}

// mediaShare counts the tokens that are charged at the prices of media, and so not at those of text.
type mediaShare struct{ input, cacheRead, output int64 }

func (m mediaShare) of(unit string) int64 {
	switch unit {
	case InputTokens, "prompt_tokens":
		return m.input + m.cacheRead
	case "uncached_input_tokens":
		return m.input
	case outputTokens, "completion_tokens":
		return m.output
	case "total_tokens", "tokens":
		return m.input + m.cacheRead + m.output
	}
	return 0
}

// addExtras calls add for each of the extras that has a price, which add takes per million.
func (s *step) addExtras(e *Extras, add func(amount, price int64)) (share mediaShare) {
	for kind, tokens := range e.Media {
		price, ok := s.media[kind]
		if medium, isCached := strings.CutSuffix(kind, "_cache_read"); isCached && !ok && s.cache[0] < 0 {
			price, ok = s.media[medium+"_input"] // the cache gives no discount
		}
		switch {
		case !ok:
			continue
		case strings.HasSuffix(kind, "_input"):
			share.input += tokens
		case strings.HasSuffix(kind, "_output"):
			share.output += tokens
		default:
			share.cacheRead += tokens
		}
		add(tokens, price)
	}
	for tool, uses := range e.Tools {
		price, charged, _ := s.fee(tool, uses)
		add(charged*million, price)
	}
	return share
}

// unpriced returns the fields that c lacks to price a call in a service tier, sorted. Images and video
// in a prompt need none, because most providers charge them as text. c may be nil.
func (c *PriceCard) unpriced(tier string, e *Extras) (fields []string) {
	if slices.Contains(premiumTiers, tier) {
		if _, ok := cmp.Or(c, &PriceCard{}).ServiceTiers[tier]; !ok {
			fields = append(fields, "service_tiers."+tier)
		}
	}
	if e == nil {
		return fields
	}
	at := c.schedule(nil, nil, tier)[0]
	for kind, tokens := range e.Media {
		_, ok := at.media[kind]
		needsPrice := kind == "audio_input" || strings.HasSuffix(kind, "_output")
		if !ok && needsPrice && tokens > 0 {
			fields = append(fields, "media."+kind)
		}
	}
	for tool, uses := range e.Tools {
		if _, _, ok := at.fee(tool, uses); !ok && uses > 0 {
			fields = append(fields, "tools."+baseTool(tool))
		}
	}
	slices.Sort(fields)
	return slices.Compact(fields)
}

// Unpriced returns the fields that the prices lack to charge a request that is served in this way, such
// as "tools.web_search" or "media.image_output".
func (s *Set) Unpriced(req *Request, served Served) []string {
	if s == nil || len(s.sorted) == 0 || s.sorted[0].pricer == nil {
		return new(PriceCard).unpriced(served.ServiceTier, served.Extras)
	}
	_, fields := s.UnpricedUnder(Terms{Prices: s.sorted[0].pricer.list(nil, req).name}, served)
	return fields
}

// UnpricedUnder is like Unpriced for the terms of a reservation. It also returns the entry of the prices
// that applies: a pattern, or "default". A set without prices lacks none.
func (s *Set) UnpricedUnder(t Terms, served Served) (entry string, fields []string) {
	if s == nil || len(s.sorted) == 0 || s.sorted[0].pricer == nil {
		return "", nil
	}
	if served.Extras == nil && served.CacheWrite1h == 0 && !slices.Contains(premiumTiers, served.ServiceTier) {
		return "", nil
	}
	r := s.sorted[0].pricer
	requested := r.named(t.Prices)
	l := cmp.Or(r.answered(requested, &served), requested)
	tier := cmp.Or(served.ServiceTier, requested.tier)
	fields = l.card.unpriced(tier, served.Extras)
	if l.card.lacksLongWrites(tier, &served) {
		fields = append(fields, "cache."+CacheWrite1h)
	}
	return cmp.Or(l.pattern, "default"), fields
}

// Unpriced reports whether the tariff lacks a price for some of the usage that Set.Reprice was given.
func (t *Tariff) Unpriced() bool {
	return t.Card.unpriced(t.ServiceTier, t.served.Extras) != nil || t.Card.lacksLongWrites(t.ServiceTier, &t.served)
}

// lacksLongWrites reports whether a call's cache writes for an hour get the price of shorter ones. c may be nil.
func (c *PriceCard) lacksLongWrites(tier string, served *Served) bool {
	if served.CacheWrite1h == 0 {
		return false
	}
	cache := c.schedule(nil, nil, tier)[0].cache
	return cache[1] >= 0 && cache[2] < 0
}
