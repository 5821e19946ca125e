package review

import (
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/drossel-dev/drossel/bucket/policy"
)

// checkValues refuses values in conditions that the attribute can never have. A value with one plausible
// meaning gets it (see policy.Corrected), except where that would lift a limit.
func (r *reviewer) checkValues() {
	paths := false // whether the file's routes are paths rather than route names
	r.forEachCondition(func(c policy.Condition, _ ...string) {
		isPath := func(text string) bool { return strings.HasPrefix(text, "/") }
		paths = paths || slices.ContainsFunc(c["route"].OneOf, isPath)
	})
	r.forEachCondition(func(c policy.Condition, path ...string) {
		if r.inEnvoyPolicy(path) {
			return
		}
		mayBeName := !paths || path[0] == "policies" && r.referenced[path[1]]
		for _, name := range slices.Sorted(maps.Keys(c)) {
			for _, text := range c[name].OneOf {
				if strings.IndexAny(text, "“”„‘’‚«»") == 0 { // yamltext.Slips reports typographic quotes
					continue
				}
				at := append(slices.Clone(path), name, text)
				problem := valueProblem(name, text, c[name].OneOf)
				if name == policy.TierAttribute {
					problem = r.tierListProblem(text)
				}
				isRouteName := name == "route" && mayBeName && !strings.Contains(text, "/")
				if problem == "" && r.lifts(path) && !isRouteName {
					problem = uncorrected(name, text)
				}
				if problem == "" && len(c[name].OneOf) == 1 && !r.doc.isQuoted(at...) {
					problem = keywordProblem(text)
				}
				if problem != "" {
					r.errorf(at, "%s: %q %s", name, text, problem)
				}
			}
		}
	})
}

// checkWeights applies the grammar of conditions to the patterns of a policy's weights.
func (r *reviewer) checkWeights(p *policy.Policy) {
	if r.forEnvoy[p.Name] {
		return
	}
	patterns := sortedKeys(p.Weights.Weights)
	for _, text := range patterns {
		if problem := valueProblem(p.Weights.By, text, patterns); problem != "" {
			r.errorf(pathIn(p, "cost", "weights", text), "%s: %q %s", p.Weights.By, text, problem)
		}
	}
}

// tierListProblem returns what to write for several tiers in one value, or "".
func (r *reviewer) tierListProblem(text string) string {
	if !strings.ContainsAny(text, ",|") || r.hasTier(text) {
		return ""
	}
	return listAdvice(strings.ReplaceAll(text, ", ", ","), ",|", func(string) string { return "" })
}

// hasTier reports whether the file ranks or defines a tier.
func (r *reviewer) hasTier(name string) bool {
	return slices.Contains(r.def.Tiers, name) || slices.ContainsFunc(r.def.Policies, func(p policy.Policy) bool {
		_, defined := p.Tiers[name]
		return defined
	})
}

// uncorrected returns what to write for a value that a limit's condition would correct, or "".
func uncorrected(name, text string) string {
	const why = "never matches, and is not corrected where it would lift a limit: write "
	if method, route := policy.CutMethod(text); name == "route" && method != "" {
		return why + "method: " + method + " and route: " + strconv.Quote(route)
	}
	if meant := policy.Corrected(name, text); meant != text {
		if valueProblem(name, meant, nil) != "" {
			return why + "* in place of each percent-encoded character"
		}
		return why + strconv.Quote(meant)
	}
	return ""
}

// keywordProblem returns an error's text if text is a typo of "present" or "absent", and "" otherwise.
func keywordProblem(text string) string {
	for _, word := range []string{"present", "absent"} {
		if isTypo(text, word) {
			return "looks like a misspelling: write " + word + ", or put the value in quotes"
		}
	}
	return ""
}
