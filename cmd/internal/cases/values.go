package cases

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"go.yaml.in/yaml/v3"

	"github.com/drossel-dev/drossel/bucket/policy"
	"github.com/drossel-dev/drossel/bucket/policy/yamltext"
)

// text parses a non-empty scalar, exactly as written.
func (r *parser) text(n *yaml.Node, where, want string) string {
	if !r.expectKind(n, yaml.ScalarNode, where, want) {
		return ""
	}
	if n.Value == "" {
		r.errorf(n, "%sempty: want %s", where, want)
	}
	return n.Value
}

// stringMap parses a mapping of names to scalars. Values may be empty, which makes an attribute
// absent.
func (r *parser) stringMap(n *yaml.Node, where, want string) map[string]string {
	if !r.expectKind(n, yaml.MappingNode, where, want) {
		return nil
	}
	all := make(map[string]string)
	for i := 0; i+1 < len(n.Content); i += 2 {
		name, value := n.Content[i], n.Content[i+1]
		if !r.expectName(name, where) {
			continue
		}
		if _, dup := all[name.Value]; dup {
			r.errorf(name, "%sduplicate %s: remove one", where, quoted(name.Value))
			continue
		}
		all[name.Value] = ""
		if r.expectKind(value, yaml.ScalarNode, where+name.Value+": ", `a value, or "" for none`) {
			all[name.Value] = value.Value
		}
	}
	return all
}

// count parses an integer of at least minimum, in the notation of policy files.
func (r *parser) count(n *yaml.Node, where string, minimum int64) int64 {
	want := fmt.Sprintf("a whole number from %d, such as 5 or 10k", minimum)
	if !r.expectKind(n, yaml.ScalarNode, where, want) {
		return minimum
	}
	count, err := policy.ParseCount(n.Value)
	if err != nil || count < minimum {
		r.errorf(n, "%s%s, want %s", where, quoted(n.Value), want)
		return minimum
	}
	return count
}

func (r *parser) costs(n *yaml.Node, where string) map[string]int64 {
	if !r.expectKind(n, yaml.MappingNode, where, "costs by unit, such as {input_tokens: 100}") {
		return nil
	}
	all := make(map[string]int64)
	for i := 0; i+1 < len(n.Content); i += 2 {
		if name := n.Content[i]; r.expectName(name, where) {
			if _, dup := all[name.Value]; dup {
				r.errorf(name, "%sduplicate %s: remove one", where, quoted(name.Value))
			}
			all[name.Value] = r.count(n.Content[i+1], where+name.Value+": ", 0)
		}
	}
	return all
}

// boolean parses true or false.
func (r *parser) boolean(n *yaml.Node, where string) bool {
	if !r.expectKind(n, yaml.ScalarNode, where, "true or false") {
		return false
	}
	if n.ShortTag() != "!!bool" {
		r.errorf(n, "%s%s, want true or false", where, quoted(n.Value))
	}
	return strings.EqualFold(n.Value, "true") // YAML has True and TRUE as well
}

// enum parses a scalar that must be one of values.
func (r *parser) enum(n *yaml.Node, where string, values []string) string {
	if !r.expectKind(n, yaml.ScalarNode, where, strings.Join(values, ", ")) {
		return ""
	}
	if slices.Contains(values, n.Value) {
		return n.Value
	}
	if near := yamltext.Suggestion(n.Value, values); near != "" {
		r.errorf(n, "%sunknown %s: did you mean %q?", where, quoted(n.Value), near)
	} else {
		r.errorf(n, "%sunknown %s: want %s", where, quoted(n.Value), strings.Join(values, ", "))
	}
	return ""
}

// isRefusal reports whether err rejects the request itself, which a case may expect.
func isRefusal(err error) bool {
	return errors.Is(err, policy.ErrInvalid) || errors.Is(err, policy.ErrUnknownPolicy)
}
