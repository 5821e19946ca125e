package policy

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/drossel-dev/drossel/bucket"
)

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
			pattern = parameter.ReplaceAllLiteralString(pattern, "_") // more specific than "*"
		}
		return len(pattern) - strings.Count(pattern, "*")
	}
	bySpecificity := func(a, b string) int { return cmp.Or(literal(b)-literal(a), strings.Compare(a, b)) }
	for i, text := range slices.SortedFunc(maps.Keys(w.Weights), bySpecificity) {
		out.weights = append(out.weights, w.Weights[text])
		out.written.add(text, int32(i))
		if model := out.normalizer.untagged(text); model != "" {
			out.normalized.add(model, int32(i))
		}
		if alike := out.normalizer.pattern(text); alike != "" {
			out.normalized.add(alike, int32(i))
			if out.normalizer == asRoute {
				out.templates.add(alike, i)
			}
		}
	}
	return out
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
