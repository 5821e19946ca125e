package llm

import (
	"hash/maphash"
	"math"
	"sync"
)

const (
	bytesPerToken = 4 // of English text, until a model's own ratio is known

	// An estimate of text is assumed to be at most this many times the real count.
	tolerance = 1.5
)

// An estimate is the number of input tokens that a prompt is expected to use.
type estimate struct {
	tokens     int64
	lowerBound int64 // a lower bound: the prompt cannot fit a limit below this
}

// tokens returns the tokens of the prompt's text before any correction.
func (p *prompt) tokens() float64 { return float64(p.text)/bytesPerToken + float64(p.numbers) }

// estimate returns the expected input tokens, with the text scaled by the model's learned ratio.
func (p *prompt) estimate(ratio float64) estimate {
	// The lower bound is conservative. Tokenizers differ most on non-Latin scripts, and the ratio
	// is learned from all customers, so it must not cause the rejection of a prompt that is well
	// within its limit.
	lowerBound := (p.tokens() - float64(p.wide)/bytesPerToken/2) * min(ratio, 2) / tolerance
	return estimate{tokens: max(1, int64(math.Ceil(p.tokens()*ratio))+p.media), lowerBound: max(1, int64(lowerBound))}
}

const (
	maxModels = 1024 // number of models whose ratios are kept
	// minSample is the size in tokens below which a prompt is mostly the provider's own framing. It is
	// also the weight of the initial ratio of 1.
	minSample = 128
	maxRatio  = 4    // a sample's ratio is clamped to [1/maxRatio, maxRatio]
	decay     = 0.75 // the weight that earlier samples keep with each new one
)

// ratios learns, per model, the ratio of reported input tokens to prompt.tokens. Clients choose
// model names, so it stores only a bounded number of hashes. The zero value is ready to use.
type ratios struct {
	mu      sync.Mutex
	byModel map[uint64]ratio
}

// A ratio is a pair of exponentially decaying sums, so that long prompts weigh most.
type ratio struct{ reported, measured float64 }

var modelSeed = maphash.MakeSeed()

func (r *ratios) of(model string) float64 {
	key := maphash.String(modelSeed, model)
	r.mu.Lock()
	defer r.mu.Unlock()
	sums := r.byModel[key]
	return (sums.reported + minSample) / (sums.measured + minSample)
}

// learn records the input tokens that a provider reported for a prompt. It ignores prompts that are
// short or not plain text.
func (r *ratios) learn(model string, p *prompt, reported int64) {
	measured := p.tokens()
	if p.media > 0 || p.hasHiddenInput || measured < minSample {
		return
	}
	key := maphash.String(modelSeed, model)
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.byModel == nil {
		r.byModel = make(map[uint64]ratio)
	}
	sums, known := r.byModel[key]
	if !known && len(r.byModel) >= maxModels {
		for other := range r.byModel { // evict a random entry
			delete(r.byModel, other)
			break
		}
	}
	sums.reported = sums.reported*decay + min(max(float64(reported), measured/maxRatio), measured*maxRatio)
	sums.measured = sums.measured*decay + measured
	r.byModel[key] = sums
}

// maxTenants is the number of tenants whose share of cached input is kept.
const maxTenants = 1 << 16

// cacheShares learns which part of each tenant's recent input the provider has read from its cache. The
// zero value is ready to use.
type cacheShares struct {
	mu       sync.Mutex
	byTenant map[uint64]cacheShare
}

// A cacheShare is a pair of exponentially decaying sums, so that long prompts weigh most.
type cacheShare struct{ cached, input float64 }

// tenantOf returns a hash of a call's tenant or user, or else of all attributes that may identify its caller.
func tenantOf(attributes map[string]string) (hash uint64) {
	for _, name := range [...]string{"tenant", "user"} {
		if value := attributes[name]; value != "" {
			return maphash.Comparable(modelSeed, [2]string{name, value})
		}
	}
	for name, value := range attributes {
		if name != "route" && name != "model" {
			hash ^= maphash.Comparable(modelSeed, [2]string{name, value})
		}
	}
	return hash
}

// of estimates how much of an input was cached.
func (s *cacheShares) of(tenant uint64, input int64) int64 {
	s.mu.Lock()
	defer s.mu.Unlock()
	sums := s.byTenant[tenant]
	return min(input, int64(float64(input)*sums.cached/max(sums.input, 1)))
}

func (s *cacheShares) learn(tenant uint64, u *Usage) {
	s.mu.Lock()
	defer s.mu.Unlock()
	sums, known := s.byTenant[tenant]
	switch {
	case known:
	case u.CachedInput == 0:
		return
	case s.byTenant == nil:
		s.byTenant = make(map[uint64]cacheShare)
	case len(s.byTenant) >= maxTenants:
		for other := range s.byTenant { // evict a random entry
			delete(s.byTenant, other)
			break
		}
	}
	s.byTenant[tenant] = cacheShare{sums.cached*decay + float64(u.CachedInput), sums.input*decay + float64(u.Input)}
}
