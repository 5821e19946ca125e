package rules

import (
	"sync"
	"time"

	"github.com/drossel-dev/drossel/bucket"
	"github.com/drossel-dev/drossel/bucket/policy"
)

// A Sampler answers most checks of a key by repeating an earlier verdict. It tracks a limited
// number of keys, and checks of other keys are all decided. It is safe for concurrent use.
type Sampler struct {
	every   int           // one check in this many is decided
	maxCost int64         // the most that a decided check may cost: the smallest burst
	window  time.Duration // the longest of any limit
	slots   [sampleSlots]sampleSlot
}

const (
	sampleSlots = 1024
	// SampleLife is how long a verdict is repeated.
	SampleLife = 100 * time.Millisecond
)

type sampleSlot struct {
	mu       sync.Mutex
	known    bool // verdict is set
	id       bucket.ID
	verdict  policy.Decision
	at       time.Duration // when the verdict was reached, on the node's timer clock
	cost     int64         // of the check that got the verdict, without unpaid
	repeated int           // how often the verdict was repeated
	unpaid   int64         // the uncharged cost of checks admitted by repetition
}

// newSampler returns the sampler of a policy, or nil if the policy does not sample.
func newSampler(p *policy.Policy) *Sampler {
	if p.Sample <= 1 {
		return nil
	}
	s := &Sampler{every: p.Sample, maxCost: p.Limits[0].Burst}
	for _, l := range p.Limits {
		s.maxCost = min(s.maxCost, l.Burst)
		s.window = max(s.window, l.Window())
	}
	return s
}

func (s *Sampler) slot(id bucket.ID) *sampleSlot { return &s.slots[id.Hi%sampleSlots] }

// Repeat answers a check with the key's last verdict, if possible. Otherwise the caller must decide
// the check, and add unpaid, the cost of the repeated checks, to its cost. So one check in ten pays
// for all ten.
func (s *Sampler) Repeat(id bucket.ID, now time.Duration, cost int64, d *policy.Decision) (unpaid int64, repeated bool) {
	t := s.slot(id)
	t.mu.Lock()
	defer t.mu.Unlock()
	if !t.known || t.id != id {
		return 0, false
	}
	if now-t.at > SampleLife || t.repeated >= s.every-1 || !t.holdsFor(cost) {
		unpaid = max(0, min(t.unpaid, s.maxCost-cost))
		t.unpaid -= unpaid
		t.repeated, t.at = 0, now // other checks repeat the old verdict meanwhile
		return unpaid, false
	}
	t.repeated++
	*d = t.verdict
	d.DecidedBy = policy.Sample
	if d.Allowed {
		t.unpaid += cost
	}
	return 0, true
}

// holdsFor reports whether the verdict would have been the same for another cost.
func (t *sampleSlot) holdsFor(cost int64) bool {
	if t.verdict.Allowed {
		return cost <= t.cost+t.verdict.Remaining
	}
	return cost >= t.cost
}

// Learn records the verdict or the error of a decided check. If the check was not charged, unpaid
// passes to the next one.
func (s *Sampler) Learn(id bucket.ID, now time.Duration, cost, unpaid int64, d *policy.Decision, err error) {
	t := s.slot(id)
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.id != id {
		if t.unpaid > 0 && now-t.at < s.window { // an eviction would forget usage that still counts
			return
		}
		t.known = false
		t.id = id
		t.unpaid = 0
	}
	if err != nil {
		t.unpaid += unpaid
		return
	}
	t.known = true
	t.verdict = *d
	t.cost = cost
	t.at = now
	if !d.Allowed {
		t.unpaid += unpaid
	}
}

// ForgetVerdicts makes the next check of a key a decided one.
func (s *Set) ForgetVerdicts(id bucket.ID) {
	for _, sampler := range s.samplers {
		sampler.forget(id, false)
	}
}

// ForgetSamples is like ForgetVerdicts, and also drops the cost that has not been charged yet.
func (s *Set) ForgetSamples(id bucket.ID) {
	for _, sampler := range s.samplers {
		sampler.forget(id, true)
	}
}

func (s *Sampler) forget(id bucket.ID, unpaid bool) {
	t := s.slot(id)
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.id != id {
		return
	}
	t.known = false
	if unpaid {
		t.unpaid = 0
	}
}
