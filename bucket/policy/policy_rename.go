package policy

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
)

// Usage, overrides and balances are stored under a hash of the names of a policy and of its limit,
// so a rename cannot move them. Instead each has two names: Formerly, if set, is the stored name,
// and Name is only what people see. A name may have only one meaning, current or stored: otherwise
// two policies, or two limits of a policy, would share their state.

// StoredName returns the name under which the policy's state is stored.
func (p *Policy) StoredName() string { return cmp.Or(p.Formerly, p.Name) }

// StoredLimitName is StoredName for the limit with the given name. p must belong to a Set.
func (p *Policy) StoredLimitName(name string) string { return cmp.Or(p.formerLimits[name], name) }

// currentLimitName is the inverse of StoredLimitName. It returns any other name unchanged.
func (p *Policy) currentLimitName(stored string) string {
	for name, former := range p.formerLimits {
		if former == stored {
			return name
		}
	}
	return stored
}

// StoredKey is like Listed, with the policy's StoredName.
func (p *Policy) StoredKey(req *Request) ListedKey {
	k := p.Listed(req)
	k.Policy = p.StoredName()
	return k
}

// Successor returns the policy of s that has the state of p, a policy of another set, or nil.
func (s *Set) Successor(p *Policy) *Policy {
	if s == nil || p == nil {
		return nil
	}
	stored := p.StoredName()
	q := cmp.Or(s.renamed[stored], s.byName[stored])
	if q == nil || q.StoredName() != stored { // q may have taken the name, but is stored under another
		return nil
	}
	return q
}

// limitLists returns the limits of the policy, and those of each tier and override.
func (p *Policy) limitLists() [][]Limit {
	lists := [][]Limit{p.Limits}
	for _, plans := range []map[string]Plan{p.Tiers, p.Overrides} {
		for _, name := range slices.Sorted(maps.Keys(plans)) {
			lists = append(lists, plans[name].Limits)
		}
	}
	return lists
}

// formerLimitNames returns the stored name of each renamed limit, by its current name.
func (p *Policy) formerLimitNames() map[string]string {
	var stored map[string]string
	for _, limits := range p.limitLists() {
		// An unnamed limit is named after its policy, and so is renamed with it.
		beforeRename := namedLimits(p.StoredName(), limits)
		for i, l := range namedLimits(p.Name, limits) {
			// Formerly needs to be written in only one of the lists that have the limit.
			name := cmp.Or(l.Formerly, stored[l.Name], beforeRename[i].Name)
			if name == l.Name {
				continue
			}
			if stored == nil {
				stored = map[string]string{}
			}
			stored[l.Name] = name
		}
	}
	return stored
}

// renameProblem returns why the former names of p are invalid, or "". p must belong to s.
func (s *Set) renameProblem(p *Policy) string {
	if p.Formerly != "" {
		if problem := nameProblem(p.Formerly); problem != "" {
			return "formerly: " + problem
		}
		// s.renamed has p itself under that name, unless another policy uses it too.
		if other := cmp.Or(s.byName[p.Formerly], s.renamed[p.Formerly]); other != p {
			return fmt.Sprintf("formerly: policy %s also uses the name %s, and they cannot share its state: "+
				"give one of them another name", quoted(other.Name), quoted(p.Formerly))
		}
	}
	usedBy := map[string]string{} // from a current or stored name to the current name of its limit
	for _, l := range slices.Concat(p.limitLists()...) {
		stored := p.StoredLimitName(l.Name)
		if l.Formerly != "" && l.Formerly != stored { // another list has given it a different one
			return fmt.Sprintf("limit %s has two former names: write formerly only once", quoted(l.Name))
		}
		for _, name := range []string{l.Name, stored} {
			if other := usedBy[name]; other != "" && other != l.Name {
				return fmt.Sprintf("the limits %s and %s both use the name %s, and cannot share its state: "+
					"give one of them another name", quoted(other), quoted(l.Name), quoted(name))
			}
			usedBy[name] = l.Name
		}
	}
	return ""
}

// formerly reads the former name of a policy or a limit.
func (r *reader) formerly(m *mapping, where string) string {
	v := m.values["formerly"]
	if v == nil || !r.expectName(v, where+"formerly: ") {
		return ""
	}
	if problem := nameProblem(v.Value); problem != "" {
		r.errorf(v, "%sformerly: %s", where, problem)
		return ""
	}
	return v.Value
}
