package policy

import (
	"cmp"
	"fmt"
	"maps"
	"math/bits"
	"slices"
	"strings"

	"github.com/drossel-dev/drossel/bucket"
)

// Requests is the default unit of a limit. A request costs 1 unless it specifies a cost.
const Requests = "requests"

func unitOf(unit string) string {
	if unit == "" {
		return Requests
	}
	return unit
}

// Costs returns what a request costs the policy's limits. If the limits can have different costs,
// each has one per limit and cost is the largest; otherwise each is nil. A unit that the request
// omits costs 0, except for Requests, which costs 1. The cost is also 0 for a limit whose condition
// does not match, and for an unlimited policy. p must belong to a Set.
//
// The error wraps ErrInvalid if a cost is out of range before or after weighting, if Costs sets
// requests to 0, or if Cost and Costs disagree. It also wraps ErrMismatch if Costs has a unit that
// the set does not know, or if the request has only a Cost above 1 and no limit counts requests.
// That check covers the named policy and those linked by With, or the whole set if the request
// names no policy.
func (p *Policy) Costs(req *Request) (cost int64, each []int64, err error) {
	if err := p.checkCosts(req); err != nil || len(p.Limits) == 0 {
		return 0, nil, err
	}
	if len(p.units) == 1 && p.limitConditions == nil && p.lacks == nil {
		cost, err = p.costIn(p.units[0], req)
		return cost, nil, err
	}
	each = make([]int64, len(p.Limits))
	for i, l := range p.Limits {
		if p.Lacks(i) || p.limitConditions != nil && !p.limitConditions[i].holds(p, req) {
			continue
		}
		if each[i], err = p.costIn(l.countedUnit(), req); err != nil {
			return 0, nil, err
		}
	}
	return slices.Max(each), each, nil
}

// IsConditional reports whether any limit of the policy has a condition. p must belong to a Set.
func (p *Policy) IsConditional() bool { return p.limitConditions != nil }

// Applies reports whether the request matches the condition of at least one limit. A limit without
// a condition matches every request. p must belong to a Set.
func (p *Policy) Applies(req *Request) bool {
	for i, c := range p.limitConditions {
		if !p.Lacks(i) && c.holds(p, req) {
			return true
		}
	}
	return p.limitConditions == nil
}

// Plain reports whether a request without Costs costs every limit exactly its Cost. p must belong
// to a Set.
func (p *Policy) Plain() bool { return p.plain }

// costIn returns the request's weighted cost in unit.
func (p *Policy) costIn(unit string, req *Request) (cost int64, err error) {
	switch unit {
	case Requests:
		cost = req.RequestCount()
	case inFlightUnit:
		return 1, nil
	case Price:
		if p.pricer != nil {
			return p.pricer.cost(p, req)
		}
		cost = req.Costs[Price]
	default:
		cost = req.Costs[unit]
	}
	if w := p.weigher; w != nil && w.unit == unit {
		by := p.value(req, w.by)
		weight := w.weightOf(p, req)
		hi, lo := bits.Mul64(uint64(cost), uint64(weight))
		if hi != 0 || lo > bucket.MaxTokens {
			return 0, fmt.Errorf("%w: %d of unit %s, weighted by %d for %s %s, exceeds %d (2^53)",
				ErrInvalid, cost, unit, weight, w.by, p.display(w.by, by), int64(bucket.MaxTokens))
		}
		cost = int64(lo)
	}
	return cost, nil
}

// checkCosts validates the request's Cost, Costs and billing day.
func (p *Policy) checkCosts(req *Request) error {
	if err := checkCost("cost", req.Cost); err != nil {
		return err
	}
	if req.Cost <= 1 && p.arePlain(req.Costs) { // fast path
		return p.checkBillingDay(req)
	}
	if _, given := req.Costs[Price]; given && p.pricer != nil {
		return explicitPriceError(p.pricer.units)
	}
	if err := checkUnits("costs: ", req.Costs, p.knownUnits); err != nil {
		return err
	}
	if err := checkRequests(req); err != nil {
		return err
	}
	if err := p.checkBillingDay(req); err != nil {
		return err
	}
	return p.checkCounted(req)
}

// arePlain reports whether all costs are in range and in known units other than requests and the
// price. It looks up the first few known units, which is faster than ranging over a map. If it
// returns false, the costs may still be valid.
func (p *Policy) arePlain(costs map[string]int64) bool {
	left := len(costs)
	for _, unit := range p.knownUnits[:min(len(p.knownUnits), 8)] {
		if left == 0 {
			break
		}
		if cost, given := costs[unit]; given && cost >= 0 && cost <= bucket.MaxTokens && unit != Price {
			left--
		}
	}
	return left == 0
}

// checkUnits validates costs by unit. It reports the alphabetically first invalid unit, so that the
// message is deterministic.
func checkUnits(what string, costs map[string]int64, known []string) (err error) {
	first := ""
	for unit, cost := range costs {
		switch isKnown := unit == Requests || slices.Contains(known, unit); {
		case isKnown && cost >= 0 && cost <= bucket.MaxTokens, err != nil && first < unit:
			continue
		case isKnown:
			err = checkCost(what+unit, cost)
		default:
			err = unknownUnit(unit, known)
		}
		first = unit
	}
	return err
}

// checkCounted rejects a cost in requests if all limits count other units. Such a request would
// consume nothing and never be denied. A cost of 1 is accepted, since every request has it, and so
// is a cost that comes with costs in other units.
func (p *Policy) checkCounted(req *Request) error {
	cost := max(req.Cost, req.Costs[Requests])
	if cost <= 1 || len(req.Costs) > 1 || len(req.Costs) == 1 && req.Costs[Requests] == 0 ||
		slices.Contains(p.units, Requests) {
		return nil
	}
	units := p.countedUnits[req.Policy]
	if len(units) == 0 || slices.Contains(units, Requests) {
		return nil
	}
	who := "the policies count"
	if req.Policy != "" {
		who = "policy " + quoted(req.Policy) + " counts"
	}
	each := make([]string, len(units))
	for i, unit := range units {
		each[i] = fmt.Sprintf("%s=%d", unit, cost)
	}
	return mismatch{fmt.Errorf("%w: cost is %d requests, and %s only %s: %s%s",
		ErrInvalid, cost, who, strings.Join(units, " and "), costsWanted, strings.Join(each, " or "))}
}

// checkRequests checks that Costs[Requests], if set, is not 0 and agrees with Cost.
func checkRequests(req *Request) error {
	cost, given := req.Costs[Requests]
	switch {
	case !given:
	case cost == 0:
		return fmt.Errorf("%w: costs: requests is 0, want 1 or more: to consume nothing, send a check-only request",
			ErrInvalid)
	case req.Cost != 0 && req.Cost != cost:
		return fmt.Errorf("%w: cost is %d but costs has %d: set only one of them", ErrInvalid, req.Cost, cost)
	}
	return nil
}

func unknownUnit(unit string, known []string) error {
	all := append([]string{Requests}, known...)
	if near := nearest(unit, all); len(near) > 0 {
		return mismatch{fmt.Errorf("%w: %s%s: did you mean %s?",
			ErrInvalid, noSuchCost, quoted(unit), strings.Join(near, " or "))}
	}
	return mismatch{fmt.Errorf("%w: %s%s, want %s", ErrInvalid, noSuchCost, quoted(unit), listed(all))}
}

// Tokens returns the cost of a request with an inline limit: Cost, or Costs["requests"], or 1 if
// neither is set. The result is 1 to bucket.MaxTokens. The error wraps ErrInvalid if a cost is out
// of range, if Costs has another unit or sets requests to 0, or if Cost and Costs disagree.
func (r *Request) Tokens() (int64, error) {
	if r.Costs == nil && 0 <= r.Cost && r.Cost <= bucket.MaxTokens { // fast path, small enough to inline
		return max(r.Cost, 1), nil
	}
	return r.tokens()
}

func (r *Request) tokens() (int64, error) {
	for unit := range r.Costs {
		if unit != Requests {
			return 0, unknownUnit(firstUnknownUnit(r.Costs), nil)
		}
	}
	if err := checkCost("cost", r.Cost); err != nil {
		return 0, err
	}
	cost, given := r.Costs[Requests]
	if !given {
		return max(r.Cost, 1), nil
	}
	if err := checkCost("costs: requests", cost); err != nil {
		return 0, err
	}
	return cost, checkRequests(r)
}

func checkCost(field string, cost int64) error {
	if cost < 0 || cost > bucket.MaxTokens {
		return fmt.Errorf("%w: %s is %d, want 1 to %d (2^53)", ErrInvalid, field, cost, int64(bucket.MaxTokens))
	}
	return nil
}

// firstUnknownUnit returns the alphabetically first unit other than Requests, so that messages are
// deterministic.
func firstUnknownUnit(costs map[string]int64) string {
	units := slices.Sorted(maps.Keys(costs))
	return slices.DeleteFunc(units, func(unit string) bool { return unit == Requests })[0]
}

// Weights multiplies a request's cost in one unit by a factor that depends on an attribute, so that
// an expensive model consumes more than a cheap one. The zero value applies no weights.
type Weights struct {
	// Unit is the weighted unit. "" means Requests.
	Unit string
	// By names the attribute that selects the weight. An absent attribute has the value "".
	By string
	// Weights maps patterns to weights, 1 to bucket.MaxTokens. A "*" matches any text. If several
	// patterns match, the one with the most literal characters wins.
	Weights map[string]int64
	// Default is the weight if no pattern matches. 0 means 1.
	Default int64
}

// weightProblems describes everything that is wrong with p.Weights.
func (p *Policy) weightProblems() (problems []string) {
	w := &p.Weights
	if w.By == "" {
		if w.Unit != "" || len(w.Weights) > 0 || w.Default != 0 {
			problems = append(problems, `cost: weights need "by": name an attribute, or remove the weights`)
		}
		return problems
	}
	if text := nameProblem(w.By); text != "" {
		problems = append(problems, "cost: by: "+text)
	}
	if w.Unit == Price && p.priced {
		return append(problems, "cost: unit: the price is computed from prices and cannot be weighted: remove the weights")
	}
	capacity, unit := int64(-1), unitOf(w.Unit)
	for _, l := range p.Limits {
		if l.countedUnit() == unit && l.Validate() == nil && l.Burst > 0 && (capacity < 0 || l.Most() < capacity) {
			capacity = l.Most()
		}
	}
	if !p.counts(unit) {
		problems = append(problems,
			fmt.Sprintf("cost: %s %s: name the unit of one of its limits", noSuchUnit, quoted(unit)))
	}
	check := func(what string, weight, lowest int64) {
		switch {
		case weight < lowest || weight > bucket.MaxTokens:
			problems = append(problems, fmt.Sprintf("cost: %s is %d, want 1 to %d", what, weight, int64(bucket.MaxTokens)))
		case capacity >= 0 && weight > capacity:
			problems = append(problems, fmt.Sprintf("cost: %s is %d, more than the %d that a limit of unit %s "+
				"can admit at once: lower it, or raise the limit", what, weight, capacity, quoted(unit)))
		}
	}
	for _, text := range slices.Sorted(maps.Keys(w.Weights)) {
		if len(text) > MaxNameBytes {
			problems = append(problems,
				fmt.Sprintf("cost: a pattern of %d bytes, want at most %d", len(text), MaxNameBytes))
		}
		check("the weight of "+quoted(text), w.Weights[text], 1)
	}
	check("default", w.Default, 0)
	return problems
}

// counts reports whether any limit of the policy, its tiers or its overrides counts unit.
func (p *Policy) counts(unit string) bool {
	countsUnit := func(l Limit) bool { return l.countedUnit() == unit }
	found := slices.ContainsFunc(p.Limits, countsUnit)
	for _, plans := range p.plans() {
		for _, plan := range plans.plans {
			found = found || slices.ContainsFunc(plan.Limits, countsUnit)
		}
	}
	return found
}

const noSuchUnit = "no limit of the policy counts unit"

// weigher is a compiled Weights.
type weigher struct {
	unit, by   string
	weights    []int64       // of the most specific pattern first
	written    patternIndex  // its IDs are positions in weights
	normalized patternIndex  // the same patterns in normalized form
	templates  templateIndex // the normalized routes with parameters
	fallback   int64
	normalizer normalizer
}

func newWeigher(w *Weights, attrs map[string]Attribute) *weigher {
	if w.By == "" {
		return nil
	}
	out := &weigher{
		unit: unitOf(w.Unit), by: w.By, fallback: max(w.Default, 1), normalizer: normalizerFor(w.By, attrs[w.By], false),
	}
	hasAllTags := make(map[string]bool)
	for pattern := range w.Weights {
		if model := out.normalizer.untagged(pattern); model != "" {
			hasAllTags[model] = true
		}
	}
	literal := func(pattern string) int {
		if out.normalizer == asModel {
			pattern = modelPattern(pattern)
			if hasAllTags[pattern] {
				pattern += ":latest" // more specific than "NAME:*"
			}
		}
		if out.normalizer == asRoute {
			pattern = parameter.ReplaceAllLiteralString(RouteTemplate(pattern), "_") // more specific than "*"
		}
		return len(pattern) - strings.Count(pattern, "*")
	}
	bySpecificity := func(a, b string) int { return cmp.Or(literal(b)-literal(a), strings.Compare(a, b)) }
	for i, text := range slices.SortedFunc(maps.Keys(w.Weights), bySpecificity) {
		out.weights = append(out.weights, w.Weights[text])
		for _, meant := range withCorrection(w.By, text) {
			out.add(meant, i)
		}
	}
	return out
}

// add adds a pattern, with its normalized forms.
func (w *weigher) add(text string, rank int) {
	w.written.add(text, int32(rank))
	if model := w.normalizer.untagged(text); model != "" {
		w.normalized.add(model, int32(rank))
	}
	if alike := w.normalizer.pattern(text); alike != "" {
		w.normalized.add(alike, int32(rank))
		if w.normalizer == asRoute {
			w.templates.add(alike, rank)
		}
	}
}

func (w *weigher) weight(value string) int64 { return w.at(w.rank(value)) }

// rank returns the position of the most specific pattern that value matches, or len(w.weights).
func (w *weigher) rank(value string) int {
	best := w.rankText(value)
	if w.templates.templates == nil {
		return best
	}
	whole, trimmed := w.normalizer.forms(value)
	return w.templates.lowest(trimmed, w.templates.lowest(whole, best))
}

// rankText is rank, but the parameters of routes stand for themselves.
func (w *weigher) rankText(value string) int {
	best := len(w.weights)
	found := func(ids []int32) { best = min(best, int(ids[0])) }
	whole, trimmed := w.normalizer.forms(value)
	w.written.search(value, found)
	w.normalized.search(whole, found)
	if trimmed != whole {
		w.normalized.search(trimmed, found)
	}
	return best
}

func (w *weigher) at(rank int) int64 {
	if rank == len(w.weights) {
		return w.fallback
	}
	return w.weights[rank]
}

// matches reports whether text matches pattern, in which "*" matches any text.
func matches(pattern, text string) bool {
	first, rest, found := strings.Cut(pattern, "*")
	if !found {
		return pattern == text
	}
	text, ok := strings.CutPrefix(text, first)
	for ok {
		if first, rest, found = strings.Cut(rest, "*"); !found {
			return strings.HasSuffix(text, first)
		}
		var at int
		if at = strings.Index(text, first); at >= 0 {
			text = text[at+len(first):]
		}
		ok = at >= 0
	}
	return false
}
