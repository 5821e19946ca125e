package llm

// usRegion is the value of Anthropic's inference_geo that has a surcharge, and the service tier that prices it.
const usRegion = "us"

// pricedTier returns the service tier whose prices apply to a call in a region. exact is false if they leave
// out the region's surcharge, because a call has only one tier.
func pricedTier(tier, region string) (name string, exact bool) {
	switch region {
	case "", "global", "not_available":
		return tier, true
	case usRegion:
		switch tier {
		case "", "standard", "standard_only", "auto":
			return usRegion, true
		}
	}
	return tier, false
}

// isFastMode reports whether Anthropic's speed or Bedrock's latency selects faster inference at a higher price.
func isFastMode(value string) bool { return value == "fast" || value == "optimized" }

// A cacheDetail is the current entry in Bedrock's list of cache writes by lifetime.
type cacheDetail struct {
	ttl    string
	tokens int64
}

// onToken reads a token of an entry, and adds the finished entry to the counts.
func (d *cacheDetail) onToken(tok tokenKind, value []byte, to *counts, unknown *unknownUsage) {
	switch tok {
	case tokString:
		d.ttl = string(value)
	case tokLiteral:
		d.tokens, _ = parseCount(value)
	case tokObjectEnd:
		if d.ttl == "1h" {
			to[writtenFor1h] = clampTokens(to[writtenFor1h] + d.tokens)
		} else if d.ttl != "5m" && d.tokens > 0 {
			unknown.separate = unknownField{"cacheDetails", d.tokens}
		}
		*d = cacheDetail{}
	}
}
