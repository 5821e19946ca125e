package envoyimport

import (
	"bytes"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"unicode"

	"go.yaml.in/yaml/v3"

	"github.com/drossel-dev/drossel/bucket/policy"
	"github.com/drossel-dev/drossel/transport/envoy"
)

// A writer builds a policy file.
type writer struct{ policies *yaml.Node }

// write returns the policy file for the rules, with head as its leading comment.
func write(head string, all []rule) ([]byte, error) {
	w := writer{policies: mappingNode(0)}
	for i := range all {
		w.rule(&all[i])
	}
	if len(all) == 0 {
		w.policies.Style = yaml.FlowStyle
	}
	version := stringNode("version")
	version.HeadComment = head
	item := &yaml.Node{Kind: yaml.ScalarNode, Tag: "!!int", Value: "1"}
	var out bytes.Buffer
	e := yaml.NewEncoder(&out)
	e.SetIndent(2)
	if err := e.Encode(mappingNode(0, version, item, stringNode("policies"), w.policies)); err != nil {
		return nil, err
	}
	return out.Bytes(), e.Close()
}

// rule adds the policy of a rule.
func (w *writer) rule(r *rule) {
	d := r.last()
	keys := make([]string, len(r.path))
	for i, s := range r.path {
		keys[i] = s.key
	}
	names := envoy.AttributeNames(keys)
	when := mappingNode(yaml.FlowStyle,
		stringNode(envoy.DomainAttribute), listNode(r.domain),
		stringNode(envoy.DescriptorAttribute), listNode(envoy.DescriptorText(keys)))
	key, not := listNode(), listNode()
	for i, s := range r.path {
		if s.value != "" {
			when.Content = append(when.Content, stringNode(names[i]), listNode(envoy.AttributeValue(s.value)))
		}
		if names[i] == "method" && policy.Matches(s.value, "GET") && !policy.Matches(s.value, "HEAD") {
			// A policy for GET also counts HEAD, and Envoy's service does not.
			not.Content = append(not.Content, mappingNode(yaml.FlowStyle, stringNode("method"), listNode("HEAD")))
		}
		if !s.share {
			key.Content = append(key.Content, stringNode(names[i]))
		}
		for some := range slices.Chunk(s.not, policy.MaxPatterns) {
			values := listNode()
			for _, value := range some {
				values.Content = append(values.Content, stringNode(envoy.AttributeValue(value)))
			}
			not.Content = append(not.Content, mappingNode(yaml.FlowStyle, stringNode(names[i]), values))
		}
	}
	if len(not.Content) > 0 {
		when.Content = append(when.Content, stringNode("not"), not)
	}
	p := mappingNode(0, stringNode("when"), when, stringNode("key"), key)
	if d.limit.unlimited {
		p.Content = append(p.Content, stringNode("unlimited"), trueNode())
	} else {
		if d.shadow {
			p.Content = append(p.Content, stringNode("shadow"), trueNode())
		}
		if r.after {
			p.Content = append(p.Content, stringNode("cost"), mappingNode(yaml.FlowStyle, stringNode("after"), trueNode()))
		}
		limits := listNode()
		limits.Content = append(limits.Content, d.limit.node())
		p.Content = append(p.Content, stringNode("limits"), limits)
	}
	if len(r.replaces) > 0 {
		p.Content = append(p.Content, stringNode("replaces"), listNode(r.replaces...))
	}
	name := stringNode(r.name)
	name.HeadComment = sanitize(fmt.Sprintf("%s:%d", d.file, d.line), true)
	if u := d.limit.unit; u == "month" || u == "year" {
		name.HeadComment += fmt.Sprintf("\nAs in Envoy's service, a %s is a fixed number of days, counted from 1970. "+
			"For calendar periods, use quota: %d/%s.", u, d.limit.count, u)
	}
	w.policies.Content = append(w.policies.Content, name, p)
}

func (l *limit) node() *yaml.Node {
	n := mappingNode(yaml.FlowStyle)
	if l.name != "" {
		name := sanitize(l.name, false)
		n.Content = append(n.Content, stringNode("name"), stringNode(name[:min(len(name), policy.MaxNameBytes)]))
	}
	rate := strconv.FormatUint(uint64(l.count), 10) + "/" + periods[l.unit]
	n.Content = append(n.Content, stringNode("algorithm"), stringNode("fixed_window"), stringNode("rate"), stringNode(rate))
	return n
}

// sanitize replaces the characters that are not allowed in a name, or in a comment line if comment
// is set.
func sanitize(text string, comment bool) string {
	return strings.Map(func(c rune) rune {
		switch {
		case comment && (c == ' ' || unicode.IsPrint(c)):
			return c
		case comment || c <= ' ' || c > '~' || strings.ContainsRune("\"'`\\", c):
			return '_'
		}
		return c
	}, text)
}

func mappingNode(style yaml.Style, content ...*yaml.Node) *yaml.Node {
	return &yaml.Node{Kind: yaml.MappingNode, Style: style, Content: content}
}

func listNode(words ...string) *yaml.Node {
	n := &yaml.Node{Kind: yaml.SequenceNode, Style: yaml.FlowStyle}
	for _, text := range words {
		n.Content = append(n.Content, stringNode(text))
	}
	return n
}

// stringNode returns a YAML string, quoted if it would otherwise be read as something else.
func stringNode(text string) *yaml.Node {
	n := new(yaml.Node)
	n.SetString(text)
	if strings.EqualFold(text, "present") || strings.EqualFold(text, "absent") { // keywords in policies
		n.Style = yaml.DoubleQuotedStyle
	}
	return n
}

func trueNode() *yaml.Node { return &yaml.Node{Kind: yaml.ScalarNode, Tag: "!!bool", Value: "true"} }
