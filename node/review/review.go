package review

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/drossel-dev/drossel/bucket/policy"
	"github.com/drossel-dev/drossel/bucket/policy/yamltext"
)

// The attributes that package envoy sets. Importing it would add Envoy's API to every embedding program.
const (
	envoyDomain     = "domain"
	envoyDescriptor = "descriptor"
)

// Warnings returns the likely mistakes in set, in source order. text is the source from which set
// was parsed, and name is its file name, for messages.
//
// These fail drossel doctor and users' tests, so a new check of released syntax belongs in Ambiguities.
func Warnings(name string, text []byte, set *policy.Set) []policy.Problem {
	if plain, err := yamltext.Plain(text); err == nil { // normalize as policy.Parse does
		text = plain
	}
	r := &reviewer{
		file: name, doc: parseDocument(text), def: set.Definition(),
		referenced: map[string]bool{}, forEnvoy: map[string]bool{},
	}
	for i := range r.def.Policies {
		p := &r.def.Policies[i]
		r.conditional = r.conditional || len(p.When) > 0 || len(p.Not) > 0
		for _, with := range p.With {
			r.referenced[with] = true
		}
		r.referenced[p.Name] = r.referenced[p.Name] || p.IsOnlyNamed()
		_, r.forEnvoy[p.Name] = p.When[envoyDescriptor]
	}
	for _, slip := range yamltext.Slips(text) {
		if !slip.Hint {
			r.warnings = append(r.warnings,
				policy.Problem{File: name, Line: slip.Line, Column: slip.Column, Text: slip.Text})
		}
	}
	r.checkAttributes()
	r.forEachCondition(r.checkNetworks)
	r.checkValues()
	r.checkTierSpelling()
	r.checkUnits()
	r.checkPrices()
	r.checkRoutes()
	for i := range r.def.Policies {
		p := &r.def.Policies[i]
		r.checkCatchAll(p)
		r.checkContradiction(p)
		r.checkLimitConditions(p)
		r.checkAbsentKey(p)
		r.checkTrueAsPresent(p)
		r.checkZeroLimits(p)
		r.checkExempt(p)
		r.checkReplaced(p)
		r.checkUnlimited(p)
		r.checkMissingKey(p)
		r.checkAddressKeys(p)
		r.checkLoginKey(p)
		r.checkOverrides(p)
		r.checkFairBy(p)
		r.checkQueueTiers(p)
		r.checkShardedDebt(p)
	}
	slices.SortStableFunc(r.warnings, inSourceOrder)
	return r.warnings
}

func inSourceOrder(a, b policy.Problem) int {
	return cmp.Or(cmp.Compare(a.Line, b.Line), cmp.Compare(a.Column, b.Column))
}

// A reviewer holds the state of one call to Warnings.
type reviewer struct {
	file        string
	doc         *document
	def         policy.Definition
	conditional bool            // whether any policy has a "when"
	referenced  map[string]bool // policies used through "with", or only for their redis_keys
	forEnvoy    map[string]bool // policies that match Envoy descriptors
	warnings    []policy.Problem
}

// warnf adds a warning at the position of path in the source.
func (r *reviewer) warnf(path []string, format string, args ...any) {
	at := r.doc.find(path...)
	r.warnings = append(r.warnings, policy.Problem{
		File: r.file, Line: at.Line, Column: at.Column, Text: fmt.Sprintf(format, args...),
	})
}

// pathIn returns the path of an element of policy p.
func pathIn(p *policy.Policy, path ...string) []string {
	return append([]string{"policies", p.Name}, path...)
}

// checkCatchAll warns about a policy without a "when" in a file where other policies have one.
func (r *reviewer) checkCatchAll(p *policy.Policy) {
	if r.conditional && len(p.When) == 0 && len(p.Not) == 0 && !r.referenced[p.Name] {
		r.warnf(pathIn(p), `policy %q has no "when", so it applies to every request that names no policy, `+
			`in addition to the policies that match: add a "when", or list it in another policy's "with"`, p.Name)
	}
}

// checkMissingKey warns if p rejects all requests of another policy because they are missing a part
// of p's key.
func (r *reviewer) checkMissingKey(p *policy.Policy) {
	if p.OnMissing != policy.MissingRefuse || p.Unlimited || p.IsConditional() {
		return
	}
	for _, part := range p.Key {
		for i := range r.def.Policies {
			q := &r.def.Policies[i]
			always := len(p.When) == 0 && len(p.Not) == 0 || slices.Contains(q.Together(), p.Name)
			if always && requiresAbsent(q, part) {
				r.warnf(pathIn(p), "policy %q: requests of policy %q have no %q, which is part of this key, "+
					`so they are rejected: add a "when", or on_missing: skip`, p.Name, q.Name, part)
				return
			}
		}
	}
}

// requiresAbsent reports whether p matches only requests that are missing the given key part.
func requiresAbsent(p *policy.Policy, part string) bool {
	for _, name := range alternatives(part) {
		if !p.When[name].Absent {
			return false
		}
	}
	return true
}
