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

// A Report has the findings about a file, each kind in source order.
type Report struct{ Errors, Warnings []policy.Problem }

// File reviews a set that was parsed from the named file. The report of a set without a text is empty.
func File(name string, set *policy.Set) (r Report) {
	set = set.Reading(true)
	text := []byte(set.Text())
	if len(text) == 0 {
		return r
	}
	for _, part := range []Report{mistakes(name, text, set), ambiguous(name, text, set)} {
		r.Errors = append(r.Errors, part.Errors...)
		r.Warnings = append(r.Warnings, part.Warnings...)
	}
	slices.SortStableFunc(r.Errors, inSourceOrder)
	slices.SortStableFunc(r.Warnings, inSourceOrder)
	return r
}

// Err returns the errors as a *policy.ParseError, or nil if there are none.
func (r Report) Err() error {
	if len(r.Errors) == 0 {
		return nil
	}
	return &policy.ParseError{Problems: r.Errors}
}

// Parse is policy.Parse for a file that an operator submits: it also fails for the errors of File.
func Parse(name string, text []byte) (*policy.Set, error) {
	set, err := policy.Parse(name, text)
	if err == nil {
		err = File(name, set).Err()
	}
	if err != nil {
		return nil, err
	}
	return set, nil
}

func (r Report) all() []policy.Problem {
	all := slices.Concat(r.Errors, r.Warnings)
	slices.SortStableFunc(all, inSourceOrder)
	return all
}

// Warnings returns the errors and warnings of File about likely mistakes, in source order. Ambiguities
// returns the others. text is the source from which set was parsed, and name is its file name.
func Warnings(name string, text []byte, set *policy.Set) []policy.Problem {
	return mistakes(name, text, set).all()
}

func mistakes(name string, text []byte, set *policy.Set) Report {
	if plain, err := yamltext.Plain(text); err == nil { // normalize as policy.Parse does
		text = plain
	}
	r := &reviewer{
		file: name, doc: parseDocument(text), def: set.Definition(),
		referenced: map[string]bool{}, forEnvoy: map[string]bool{}, replacing: map[string]bool{},
	}
	for i := range r.def.Policies {
		p := &r.def.Policies[i]
		for _, with := range p.With {
			r.referenced[with] = true
		}
		r.referenced[p.Name] = r.referenced[p.Name] || p.IsOnlyNamed()
		r.replacing[p.Name] = len(p.Replaces) > 0
		_, r.forEnvoy[p.Name] = p.When[envoyDescriptor]
	}
	for _, slip := range yamltext.Slips(text) {
		if !slip.Hint {
			r.Errors = append(r.Errors, policy.Problem{File: name, Line: slip.Line, Column: slip.Column, Text: slip.Text})
		}
	}
	r.checkAttributes()
	r.forEachCondition(r.checkNetworks)
	r.checkValues()
	r.checkTierSpelling()
	r.checkUnits()
	r.checkPrices()
	for i := range r.def.Policies {
		p := &r.def.Policies[i]
		r.checkWeights(p)
		r.checkContradiction(p)
		r.checkLimitConditions(p)
		r.checkAbsentKey(p)
		r.checkTrueAsPresent(p)
		r.checkZeroBursts(p)
		r.checkExempt(p)
		r.checkReplaced(p)
		r.checkUnlimited(p)
		r.checkMissingKey(p)
		r.checkLoginKey(p)
		r.checkOverrides(p)
		r.checkFairBy(p)
		r.checkQueueTiers(p)
		r.checkShardedDebt(p)
	}
	return r.Report
}

func inSourceOrder(a, b policy.Problem) int {
	return cmp.Or(cmp.Compare(a.Line, b.Line), cmp.Compare(a.Column, b.Column))
}

// A reviewer holds the state of one call to mistakes.
type reviewer struct {
	file       string
	doc        *document
	def        policy.Definition
	referenced map[string]bool // policies used through "with", or only for their redis_keys
	replacing  map[string]bool // policies with "replaces"
	forEnvoy   map[string]bool // policies that match Envoy descriptors
	Report
}

// warnf adds a warning at the position of path in the source.
func (r *reviewer) warnf(path []string, format string, args ...any) {
	r.Warnings = append(r.Warnings, r.doc.problem(r.file, path, fmt.Sprintf(format, args...)))
}

// errorf is like warnf, for an error.
func (r *reviewer) errorf(path []string, format string, args ...any) {
	r.Errors = append(r.Errors, r.doc.problem(r.file, path, fmt.Sprintf(format, args...)))
}

// pathIn returns the path of an element of policy p.
func pathIn(p *policy.Policy, path ...string) []string {
	return append([]string{"policies", p.Name}, path...)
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
