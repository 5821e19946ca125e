package review

import (
	"cmp"
	"maps"
	"slices"
	"strconv"
	"strings"
	"sync"

	"github.com/drossel-dev/drossel/bucket"
	"github.com/drossel-dev/drossel/bucket/policy"
)

// A source is a set with its text, which is parsed only if a position or a spelling is needed.
type source struct {
	*policy.Set
	doc    func() *document
	def    func() policy.Definition
	linked func() map[string]bool // the policies that are in a "with"
}

func sourceOf(set *policy.Set, text string) *source {
	s := &source{Set: set, def: sync.OnceValue(set.Definition)}
	s.doc = sync.OnceValue(func() *document { return parseDocument([]byte(text)) })
	s.linked = sync.OnceValue(func() map[string]bool {
		linked := map[string]bool{}
		for _, p := range s.def().Policies {
			for _, name := range p.With {
				linked[name] = true
			}
		}
		return linked
	})
	return s
}

// find returns the named policy, or nil.
func (s *source) find(name string) *policy.Policy {
	p, _ := s.Policy(name)
	return p
}

// A limit is a policy.Limit with the place where it is written.
type limit struct {
	*policy.Limit
	source *source
	list   []string // the path of its "limits"
	index  int
	stored string // see policy.Policy.StoredLimitName
}

// written returns the limits that are written at a path in p.
func (s *source) written(p *policy.Policy, limits []policy.Limit, path ...string) (all []limit) {
	list := append(pathIn(p, path...), "limits")
	for i := range limits {
		if !limits[i].Learned {
			all = append(all, limit{&limits[i], s, list, i, p.StoredLimitName(limits[i].Name)})
		}
	}
	return all
}

// planSections are the fields of a policy that hold plans.
var planSections = []string{"tiers", "overrides"}

func plansOf(p *policy.Policy, section string) map[string]policy.Plan {
	if section == "tiers" {
		return p.Tiers
	}
	return p.Overrides
}

func sortedKeys[V any](m map[string]V) []string { return slices.Sorted(maps.Keys(m)) }

// enforced returns the enforced limits of a tier or an override, or those of p if it has no such plan.
// A limit that the plan only adjusts has the place of the policy's, which gives it its name.
func (s *source) enforced(p *policy.Policy, section, name string) []limit {
	plan := plansOf(p, section)[name]
	var all []limit
	if !plan.Unlimited && (plan.KeepOthers || len(plan.Limits) == 0) {
		all = s.written(p, p.Limits)
	}
	for _, l := range s.written(p, plan.Limits, section, name) {
		if i := indexOf(all, l.stored); i >= 0 {
			all[i].Limit = l.Limit
		} else {
			all = append(all, l)
		}
	}
	return slices.DeleteFunc(all, func(l limit) bool { return l.Shadow })
}

func indexOf(limits []limit, stored string) int {
	return slices.IndexFunc(limits, func(l limit) bool { return l.stored == stored })
}

func (l limit) isInMap() bool { return l.index < len(l.source.doc().keys(l.list...)) }

// path returns the path of l, or of one of its fields.
func (l limit) path(field ...string) []string {
	step := strconv.Itoa(l.index)
	if l.isInMap() {
		step = l.source.doc().keys(l.list...)[l.index]
	}
	return slices.Concat(l.list, []string{step}, field)
}

// has reports whether a field of l is written out.
func (l limit) has(field string) bool {
	_, found := l.source.doc().scalar(l.path(field)...)
	return found
}

// isPositional reports whether l is named after its position among the unnamed limits of a list.
func (l limit) isPositional() bool {
	return strings.HasPrefix(l.Name, l.list[1]) && !l.isInMap() && !l.has("name")
}

func (l limit) unit() string { return cmp.Or(l.Unit, policy.Requests) }

// kind returns what messages call l.
func (l limit) kind() string {
	switch {
	case l.Credits:
		return "credit limit"
	case l.InFlight:
		return "concurrency limit"
	case l.Algorithm == bucket.CalendarWindow:
		return "quota"
	}
	return "rate"
}

// state returns what is stored under the name of l.
func (l limit) state() string {
	switch {
	case l.Credits:
		return "balances"
	case isProtected(l.Limit):
		return "usage and overrides"
	}
	return "overrides"
}

func isDurable(l *policy.Limit) bool { return !l.InFlight && !l.Shadow && l.IsDurable() }

// isProtected reports whether the usage of l must survive edits: that of quotas, and of limits that never refill.
func isProtected(l *policy.Limit) bool {
	return isDurable(l) && (l.Algorithm == bucket.CalendarWindow || l.Credits || l.NeverRefills())
}

func isEnforced(l *policy.Limit) bool { return !l.Shadow }

func isStrict(l *policy.Limit) bool { return l.Consistency == policy.Strict }

// hasLimit reports whether is holds for a limit of p, or of its tiers and overrides.
func hasLimit(p *policy.Policy, is func(*policy.Limit) bool) bool {
	for _, v := range p.Variants() {
		for i := range v.Limits {
			if is(&v.Limits[i]) {
				return true
			}
		}
	}
	return false
}

// lifts reports whether q replaces p for some requests.
func lifts(q, p *policy.Policy) bool {
	return q != nil && slices.Contains(q.Replaces, p.Name) && (!q.IsShadowOnly() || p.IsShadowOnly())
}

// yamlName returns a name in a form that can be pasted into a file.
func yamlName(name string) string {
	if strings.ContainsAny(name, "{}[],:#&*!|>%@") {
		return strconv.Quote(name)
	}
	return name
}
