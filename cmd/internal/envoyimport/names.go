package envoyimport

import (
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/drossel-dev/drossel/bucket/policy"
)

// assignNames names each rule's policy and resolves "replaces" to policy names. It returns a note
// for each rule that replaces too many others.
func assignNames(all []rule) (notes []Note) {
	taken := map[string]bool{}
	for i := range all {
		all[i].name = all[i].uniqueName(taken)
		taken[all[i].name] = true
	}
	for i := range all {
		r := &all[i]
		if r.replaces = r.replaced(all); len(r.replaces) > policy.MaxReplaces {
			text := fmt.Sprintf("it replaces %d limits, but a policy can replace at most %d: "+
				"write patterns for many values; the remaining limits still apply", len(r.replaces), policy.MaxReplaces)
			notes = append(notes, Note{r.last().file, r.last().line, "replaces", text, true})
			r.replaces = r.replaces[:policy.MaxReplaces]
		}
	}
	return notes
}

// replaced returns the names of the policies that r replaces. Like Envoy's service, it ignores
// unknown names and never replaces an unlimited rule.
func (r *rule) replaced(all []rule) (names []string) {
	for i := range all {
		o := &all[i]
		l := o.last().limit
		if o != r && o.domain == r.domain && !l.unlimited && slices.Contains(r.last().limit.replaces, l.name) {
			names = append(names, o.name)
		}
	}
	return names
}

// uniqueName derives a policy name from the rule's domain and path. The name identifies buckets, so
// it depends on other rules only in case of a collision.
func (r *rule) uniqueName(taken map[string]bool) string {
	text := []string{r.domain}
	for _, s := range r.path {
		text = append(text, s.text())
	}
	whole := sanitize(strings.Join(text, "."), false)
	name := whole[:min(len(whole), policy.MaxNameBytes)]
	for i := 2; taken[name]; i++ {
		end := "~" + strconv.Itoa(i)
		name = whole[:min(len(whole), policy.MaxNameBytes-len(end))] + end
	}
	return name
}
