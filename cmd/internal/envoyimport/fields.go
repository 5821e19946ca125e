package envoyimport

import (
	"fmt"
	"slices"
	"strings"

	"go.yaml.in/yaml/v3"

	"github.com/drossel-dev/drossel/bucket/policy"
	"github.com/drossel-dev/drossel/bucket/policy/yamltext"
	"github.com/drossel-dev/drossel/transport/envoy"
)

// The valid fields at each level. Envoy's service accepts every field anywhere, but ignores it at
// other levels.
var (
	topFields        = []string{"domain", "descriptors"}
	descriptorFields = []string{
		"key", "value", "rate_limit", "descriptors", "shadow_mode", "quota_mode",
		"detailed_metric", "value_to_metric", "share_threshold", "metadata",
	}
	limitFields    = []string{"unit", "requests_per_unit", "unlimited", "name", "replaces"}
	replacesFields = []string{"name"}

	allFields = slices.Concat(topFields, descriptorFields, limitFields)
)

// maxDescriptors bounds the descriptors parsed, because YAML aliases can expand a small file
// enormously.
const maxDescriptors = 20_000

// root parses one configuration.
func (r *parser) root(n *yaml.Node) {
	f := r.mapping(n, "", topFields)
	if f == nil {
		return
	}
	name := r.text(f["domain"], "domain: ")
	switch {
	case f["domain"].value == nil:
		r.errorf(n, `field "domain" is missing: want the domain of Envoy's rate limit filter`)
	case name == "":
		r.errorf(f["domain"].value, "domain: empty: want the domain of Envoy's rate limit filter")
	case strings.Contains(name, "*"):
		r.errorf(f["domain"].value,
			"domain %s: * would be a wildcard in a policy: rename it here and in Envoy", quoted(name))
	}
	d := r.domain(name)
	if f["descriptors"].value != nil && !isNull(f["descriptors"].value) {
		r.descriptors(f["descriptors"].value, "", nil, &d.level)
	}
}

// domain returns the named domain, creating it if necessary. Several files may contribute to one
// domain.
func (r *parser) domain(name string) *domain {
	for _, d := range r.domains {
		if d.name == name {
			return d
		}
	}
	r.domains = append(r.domains, &domain{name: name})
	return r.domains[len(r.domains)-1]
}

// descriptors parses a list of descriptors into one level of the tree. parentKeys are the keys on
// the path to it.
func (r *parser) descriptors(n *yaml.Node, where string, parentKeys []string, level *[]*descriptor) {
	if !r.expectKind(n, yaml.SequenceNode, where+"descriptors: ", "a list of descriptors, such as [{key: user}]") {
		return
	}
	for _, item := range n.Content {
		r.count++
		if r.count > maxDescriptors {
			if r.count == maxDescriptors+1 {
				r.errorf(item, "%smore than %d descriptors: import fewer files at a time", where, maxDescriptors)
			}
			return
		}
		r.descriptor(resolved(item), where, parentKeys, level)
	}
}

func (r *parser) descriptor(n *yaml.Node, where string, parentKeys []string, level *[]*descriptor) {
	before := len(r.problems)
	f := r.mapping(n, where+"descriptor: ", descriptorFields)
	if f == nil {
		return
	}
	d := &descriptor{
		file: r.file, line: n.Line, key: r.text(f["key"], where+"key: "), value: r.text(f["value"], where+"value: "),
	}
	if d.key == "" {
		if len(r.problems) == before { // otherwise the key may be misspelled, which is already reported
			r.errorf(n, "%sdescriptor: key is missing: want the key that Envoy sends", where)
		}
		return
	}
	keys := append(slices.Clip(parentKeys), d.key)
	where += quoted(d.text()) + ": "
	if other := r.seen[treePosition{level, d.key, d.value}]; other != nil {
		r.errorf(n, "%sduplicate descriptor, first defined at %s:%d: remove one", where, other.file, other.line)
		return
	}
	if !r.checkKeys(n, keys) {
		return
	}
	*level, r.seen[treePosition{level, d.key, d.value}] = append(*level, d), d
	d.shadow = r.boolean(f["shadow_mode"], where+"shadow_mode: ")
	if d.share = r.boolean(f["share_threshold"], where+"share_threshold: "); d.share && !d.isPattern() {
		r.errorf(f["share_threshold"].key,
			"%sshare_threshold: the value has no *, so there is nothing to share: remove it", where)
	}
	r.noteUnsupported(f, where)
	if v := f["rate_limit"].value; v != nil && !isNull(v) {
		d.limit = r.limit(v, where+"rate_limit: ")
	}
	if v := f["descriptors"].value; v != nil && !isNull(v) {
		r.descriptors(v, where, keys, &d.children)
	}
}

// text formats a descriptor for messages and policy names.
func (d *descriptor) text() string {
	if d.value == "" {
		return d.key
	}
	return d.key + "=" + d.value
}

// checkKeys reports whether a policy can match the last of keys, and adds a note if not.
func (r *parser) checkKeys(n *yaml.Node, keys []string) bool {
	names := envoy.AttributeNames(keys)
	switch last := names[len(names)-1]; {
	case strings.Contains(keys[len(keys)-1], "*"):
		r.note(n, true, "key", fmt.Sprintf("%s is a wildcard key, which conditions do not support: "+
			"write a descriptor for each key; skipped with its children", quoted(keys[len(keys)-1])))
	case len(last) > policy.MaxNameBytes:
		r.note(n, true, "key", fmt.Sprintf("the attribute name would have %d bytes, want at most %d: "+
			"rename it here and in Envoy; skipped with its children", len(last), policy.MaxNameBytes))
	case len(keys) > policy.MaxKeyParts:
		r.note(n, true, "descriptors", fmt.Sprintf("nested %d deep, but a key has at most %d parts: "+
			"use fewer entries; skipped with its children", len(keys), policy.MaxKeyParts))
	default:
		return true
	}
	return false
}

// noteUnsupported adds notes for the fields of a descriptor that policies cannot express.
func (r *parser) noteUnsupported(f map[string]field, where string) {
	if r.boolean(f["quota_mode"], where+"quota_mode: ") {
		r.note(f["quota_mode"].key, true, "quota_mode", "Envoy's service denies only when all quotas are exhausted, "+
			"but Drossel denies when any limit is: imported as an ordinary limit; "+
			"have Envoy send one descriptor for quotas that belong together")
	}
	for _, name := range []string{"detailed_metric", "value_to_metric"} {
		if r.boolean(f[name], where+name+": ") {
			r.note(f[name].key, false, name, "Drossel labels metrics by policy name, never by client-supplied values: "+
				"remove it, or write a descriptor for each value to watch")
		}
	}
	if v := f["metadata"].value; v != nil && !isNull(v) {
		r.note(f["metadata"].key, false, "metadata", "Drossel's dynamic metadata holds the domain, the policies and "+
			"their verdicts: have Envoy's filter read the policy name")
	}
}

// limit parses a rate_limit.
func (r *parser) limit(n *yaml.Node, where string) *limit {
	f := r.mapping(n, where, limitFields)
	if f == nil {
		return nil
	}
	l := &limit{
		name: r.text(f["name"], where+"name: "), unlimited: r.boolean(f["unlimited"], where+"unlimited: "),
		unit: strings.ToLower(r.text(f["unit"], where+"unit: ")),
	}
	_, known := periods[l.unit]
	switch near := yamltext.Suggestion(l.unit, unitNames); {
	case l.unlimited && l.unit != "":
		r.errorf(f["unit"].key, "%sunit and unlimited are mutually exclusive: remove one", where)
	case l.unlimited || known:
	case l.unit == "":
		r.errorf(n, "%sunit is missing: want %s", where, strings.Join(unitNames, ", "))
	case near != "":
		r.errorf(f["unit"].value, "%sunknown unit %s: did you mean %q?", where, quoted(l.unit), near)
	default:
		r.errorf(f["unit"].value, "%sunknown unit %s: want %s", where, quoted(l.unit), strings.Join(unitNames, ", "))
	}
	if v := f["requests_per_unit"].value; v != nil && !isNull(v) {
		if v.Kind != yaml.ScalarNode || v.Decode(&l.count) != nil {
			r.errorf(v, "%srequests_per_unit: %s: want a whole number, 0 to %d", where, quoted(v.Value), uint32(1<<32-1))
		}
	}
	r.replaces(f["replaces"], l, where+"replaces: ")
	return l
}

func (r *parser) replaces(f field, l *limit, where string) {
	const want = "a list of names, such as [{name: user_limit}]"
	if f.value == nil || isNull(f.value) || !r.expectKind(f.value, yaml.SequenceNode, where, want) {
		return
	}
	for _, item := range f.value.Content {
		item = resolved(item)
		m := r.mapping(item, where, replacesFields)
		switch name := r.text(m["name"], where+"name: "); {
		case m == nil:
		case name == "":
			r.errorf(item, "%sname is missing: want the limit to replace", where)
		case name == l.name:
			r.errorf(item, "%s%s is the limit's own name: remove it", where, quoted(name))
		default:
			l.replaces = append(l.replaces, name)
		}
	}
}
