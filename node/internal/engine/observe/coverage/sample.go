package coverage

import (
	"slices"
	"strings"

	"github.com/drossel-dev/drossel/bucket/policy"
	"github.com/drossel-dev/drossel/node/internal/engine/rules"
)

// conditionsPerSample bounds the work of a sample. With more policies, samples take turns.
const conditionsPerSample = 64

// Check may sample a check whose API key has been verified.
func (w *Watcher) Check(req *policy.Request) {
	if w.samples[plainChecks].Load() > 0 || req.Costs != nil {
		w.check(req)
	}
}

func (w *Watcher) check(req *policy.Request) {
	if req.Costs == nil {
		w.sample(plainChecks, req, nil)
	} else {
		w.sample(checksWithCosts, req, nil)
	}
}

// Reserve may sample a reservation whose API key has been verified.
func (w *Watcher) Reserve(r *policy.ReserveRequest) { w.sample(reservations, &r.Request, r.Known) }

// Settle may sample the settlement of one key. pl and w may be nil.
func (w *Watcher) Settle(pl *rules.Plan, used map[string]int64) {
	if w == nil || pl == nil || pl.Inline || !w.take(settlements) {
		return
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	for i := range pl.Policy.Limits {
		if l := &pl.Policy.Limits[i]; countsUnit(l) && !pl.Policy.Lacks(i) {
			w.note(Need{Unit, pl.Name, l.Unit}, isCharged(pl.Policy, i, used))
		}
	}
}

func (w *Watcher) take(class int) bool {
	return w.samples[class].Load() > 0 && w.samples[class].Add(-1) >= 0
}

// A sample is a request that is being examined.
type sample struct {
	req      *policy.Request
	named    *rules.Rule // or nil
	reserves bool
	known    map[string]int64
	// chargesAfter is set if some matching policy has cost.after.
	chargesAfter bool
}

// has reports whether the request has an attribute, perhaps as a part of its explicit key.
func (s *sample) has(name string) bool {
	if s.req.Attribute(name) != "" {
		return true
	}
	return s.named != nil && (s.req.Key != "" || s.req.Parts != nil) &&
		slices.ContainsFunc(s.named.Policy.Key, func(part string) bool {
			first, _, _ := strings.Cut(part, "|")
			return first == name
		})
}

// countsHitsTwice reports whether v limits Envoy's hits as requests, while a policy with cost.after charges them as tokens.
func (s *sample) countsHitsTwice(v *policy.Policy) bool {
	return s.chargesAfter && s.req.Cost > 1 && s.req.Costs != nil && isDescriptor(s.req) &&
		slices.Contains(v.CostUnits(nil), policy.Requests)
}

func (w *Watcher) sample(class int, req *policy.Request, known map[string]int64) {
	if req.Limit != nil || req.Refund || !w.take(class) {
		return
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.set == nil || w.set.Exempts(req) {
		return
	}
	var named *rules.Rule
	var err error
	if req.Policy != "" {
		if named, err = w.set.Rule(req.Policy); err != nil {
			return
		}
	}
	var buf [8]*rules.Rule
	matching, err := w.set.Match(named, nil, req, buf[:0])
	if err != nil {
		return
	}
	s := sample{req: req, named: named, reserves: class == reservations, known: known}
	w.noteAttributes(req)
	w.noteTier(req, matching)
	s.chargesAfter = slices.ContainsFunc(matching, func(r *rules.Rule) bool { return r.Policy.CostAfter })
	applying := matching[:0]
	for _, r := range matching {
		if w.notePolicy(&s, r.Policy.For(req)) {
			applying = append(applying, r)
		}
	}
	if named != nil {
		return
	}
	if req.Phase != policy.Completion { // most policies ignore it
		w.noteShape(req, applying)
	}
	for range min(len(w.candidates), conditionsPerSample) {
		w.next = (w.next + 1) % len(w.candidates)
		p := w.candidates[w.next].Policy
		couldMatch := p.CouldMatch(req) && !isForOtherListener(p, req)
		if couldMatch {
			w.noteCondition(&s, Condition, p.Name, p.When)
		}
		if isDescriptor(req) {
			if complete := hasAll(p, s.has); complete || couldMatch {
				w.note(Need{Kind: Together, Policy: p.Name}, complete)
			}
		}
	}
}

// notePolicy examines the variant of a matching policy, and reports whether it decides the request.
func (w *Watcher) notePolicy(s *sample, v *policy.Policy) bool {
	if !v.Unlimited {
		if !w.noteKey(s, v) {
			return v.OnMissing == policy.MissingDeny || (v.OnMissing == policy.MissingRefuse && !s.req.SkipMissing)
		}
		w.noteLimits(s, v)
		// Beside a policy with cost.after, Envoy's service adds checks without hits itself.
		if isDescriptor(s.req) && !v.CostAfter && (s.req.CheckOnly || s.chargesAfter) {
			w.note(Need{Kind: After, Policy: v.Name}, !s.req.CheckOnly)
		}
		if v.CostAfter {
			w.noteAdmission(s.req, v.Name)
		}
		if s.countsHitsTwice(v) {
			w.note(Need{Kind: HitsUnit, Policy: v.Name}, false)
		}
	}
	w.note(Need{Kind: Match, Policy: v.Name}, true)
	if len(v.When["host"].OneOf) > 0 {
		w.note(knownHost, true)
	}
	return true
}

// noteAdmission records whether a policy with cost.after is asked before requests.
func (w *Watcher) noteAdmission(req *policy.Request, policyName string) {
	w.note(Need{Kind: Admission, Policy: policyName}, req.Phase != policy.Completion)
	// Several hits of Envoy may precede or follow a request, and so may the look that its service adds for them.
	isAmbiguous := isDescriptor(req) && req.Phase == policy.AnyPhase
	w.note(Need{Admission, policyName, severalHits}, !isAmbiguous)
}

// hasAll reports whether has is true of all attributes that a policy's when and key require.
func hasAll(p *policy.Policy, has func(name string) bool) bool {
	for name, test := range p.When {
		if !test.Absent && !has(name) {
			return false
		}
	}
	return !slices.ContainsFunc(p.Key, func(part string) bool { return !hasPart(part, has) })
}

// hasPart reports whether has is true of an alternative in a part of a key.
func hasPart(part string, has func(name string) bool) bool {
	for name := range strings.SplitSeq(part, "|") {
		if has(name) {
			return true
		}
	}
	return false
}

// secretsAttribute is set by a listener, not by its callers. See policy.Request.IsCredential.
const secretsAttribute = "secret_attributes"

func (w *Watcher) noteAttributes(req *policy.Request) {
	arrives := func(name string) {
		if req.Attribute(name) == "" || name == secretsAttribute {
			return
		}
		if until := w.arriving[name]; until != nil {
			*until = w.now + metCountsFor
		} else if len(w.arriving) < maxAttributes && len(name) <= policy.MaxNameBytes {
			w.arriving[strings.Clone(name)] = new(w.now + metCountsFor)
		}
	}
	for name := range req.Attributes {
		arrives(name)
	}
	for _, name := range [...]string{"user", "tenant", policy.TierAttribute} { // of the API key
		arrives(name)
	}
}

func (w *Watcher) noteTier(req *policy.Request, matching []*rules.Rule) {
	tier := req.Attribute(policy.TierAttribute)
	if tier == "" || !w.set.Policies.HasTiers() || slices.Contains(w.tiers, tier) ||
		!slices.ContainsFunc(matching, func(r *rules.Rule) bool { return len(r.Policy.Tiers) > 0 || r.Policy.HasQueue() }) {
		return
	}
	tier = tier[:min(len(tier), maxNameBytes)]
	if e := w.needs[Need{Kind: Tier, Name: tier}]; e != nil {
		e.misses, e.missedUntil = e.misses+1, w.now+missesCountFor
	} else if w.unknownTiers < maxTiers {
		w.unknownTiers++
		w.note(Need{Kind: Tier, Name: strings.Clone(tier)}, false)
	}
}

// noteKey reports whether the request has all parts of the key.
func (w *Watcher) noteKey(s *sample, p *policy.Policy) (complete bool) {
	complete = true
	for _, part := range p.Key {
		met := hasPart(part, s.has)
		w.note(Need{Key, p.Name, part}, met)
		complete = complete && met
	}
	return complete
}

func (w *Watcher) noteCondition(s *sample, kind Kind, policyName string, c policy.Condition) {
	for name, test := range c {
		if !test.Absent {
			w.note(Need{kind, policyName, name}, s.has(name))
		}
	}
}

// noteLimits examines the limits of the variant that applies to a sample.
func (w *Watcher) noteLimits(s *sample, v *policy.Policy) {
	req := s.req
	if req.CheckOnly && !v.CostAfter { // it is no request
		return
	}
	if by := v.Weights.By; by != "" {
		w.note(Need{Detail, v.Name, by}, s.has(by))
	}
	applying := v.Terms(req).Limits
	for i := range v.Limits {
		l := &v.Limits[i]
		w.noteCondition(s, Detail, v.Name, l.When)
		switch {
		case applying&(1<<i) == 0:
		case l.InFlight:
			w.note(Need{Kind: InFlight, Policy: v.Name}, s.reserves)
		case countsUnit(l):
			met := !req.CheckOnly && isCharged(v, i, req.Costs) || isCharged(v, i, s.known)
			if met || !s.reserves { // else its settlement shows that
				w.note(Need{Unit, v.Name, l.Unit}, met)
			}
		case v.CostAfter:
			w.note(Need{Unit, v.Name, policy.Requests}, !req.CheckOnly && req.RequestCount() > 0)
		}
	}
}

// countsUnit reports whether callers have to state the costs of a limit.
func countsUnit(l *policy.Limit) bool { return l.Unit != "" && l.Unit != policy.Requests }

// isCharged reports whether costs has an entry for limit i.
func isCharged(p *policy.Policy, i int, costs map[string]int64) bool {
	isStated := func(unit string) bool {
		_, ok := costs[unit]
		return ok || unit == policy.Requests
	}
	return isStated(p.Limits[i].Unit) || p.IsPrice(i) && slices.ContainsFunc(p.PricedUnits(), isStated)
}
