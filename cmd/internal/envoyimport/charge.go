package envoyimport

import (
	"strings"

	"go.yaml.in/yaml/v3"
)

// Envoy can charge a cost after the response has ended, such as the tokens that a language model
// used. The rate limit service's configuration does not show this. Envoy's own configuration does:
// each entry of its rate_limits defines a descriptor, and apply_on_stream_done sends it at the end
// of the response.

// A charge is a descriptor that Envoy sends after the response has ended.
type charge []entry

type entry struct {
	key, value string // value is "" if it comes from the request
	optional   bool   // omitted if the request has no value for it
}

// maxEntries bounds the entries of a charge.
const maxEntries = 20

// actionKeys maps rate limit actions to their default descriptor keys. All other actions require a
// descriptor_key.
var actionKeys = map[string]string{
	"source_cluster":              "source_cluster",
	"destination_cluster":         "destination_cluster",
	"remote_address":              "remote_address",
	"masked_remote_address":       "masked_remote_address",
	"generic_key":                 "generic_key",
	"header_value_match":          "header_match",
	"query_parameter_value_match": "query_match",
	"remote_address_match":        "remote_address_match",
}

// collectCharges records the charges defined below n. It reports whether n contains any of Envoy's
// own rate limit configuration.
func (r *parser) collectCharges(n *yaml.Node, depth int) (found bool) {
	if depth > maxEnvoyDepth || n.Kind == yaml.AliasNode { // an alias's target is visited at its anchor
		return false
	}
	for i := 0; n.Kind == yaml.MappingNode && i < len(n.Content); i += 2 {
		if name := snakeCase(n.Content[i].Value); name == "rate_limits" || name == "apply_on_stream_done" {
			found = true
		}
	}
	if done := envoyField(n, "apply_on_stream_done"); done != nil && strings.EqualFold(done.Value, "true") {
		if c := chargeOf(envoyField(n, "actions")); c != nil {
			r.charged = append(r.charged, c)
		} else {
			r.note(n, true, "apply_on_stream_done",
				"cannot determine the keys of this descriptor: write cost: {after: true} in the policy of its limit")
		}
	}
	for _, c := range n.Content {
		found = r.collectCharges(c, depth+1) || found
	}
	return found
}

// maxEnvoyDepth bounds the search in Envoy's configuration. In a config dump, rate limits are about
// 20 levels deep.
const maxEnvoyDepth = 200

// chargeOf returns the descriptor that a list of actions produces, or nil if it cannot be
// determined.
func chargeOf(actions *yaml.Node) (c charge) {
	if actions == nil || actions.Kind != yaml.SequenceNode || len(actions.Content) > maxEntries {
		return nil
	}
	for _, action := range actions.Content {
		if action = resolved(action); action.Kind != yaml.MappingNode || len(action.Content) == 0 {
			return nil
		}
		fields := resolved(action.Content[1])
		key := actionKeys[snakeCase(action.Content[0].Value)]
		if named := envoyField(fields, "descriptor_key"); named != nil && named.Value != "" {
			key = named.Value
		}
		if key == "" {
			return nil
		}
		value := ""
		if v := envoyField(fields, "descriptor_value"); v != nil && !strings.Contains(v.Value, "%") {
			value = v.Value
		}
		skip := envoyField(fields, "skip_if_absent")
		c = append(c, entry{key, value, skip != nil && strings.EqualFold(skip.Value, "true")})
	}
	return c
}

// envoyField returns the named field of a protobuf message, or nil. It also accepts the camel case
// names of JSON.
func envoyField(n *yaml.Node, name string) *yaml.Node {
	for i := 0; n.Kind == yaml.MappingNode && i+1 < len(n.Content); i += 2 {
		if snakeCase(n.Content[i].Value) == name {
			return resolved(n.Content[i+1])
		}
	}
	return nil
}

// snakeCase converts a camel case name to snake case.
func snakeCase(name string) string {
	var b strings.Builder
	for _, c := range name {
		if c >= 'A' && c <= 'Z' {
			b.WriteByte('_')
			c += 'a' - 'A'
		}
		b.WriteRune(c)
	}
	return b.String()
}

// matches reports whether the rule at the end of path may apply to c.
func (c charge) matches(path []step) bool {
	switch {
	case len(c) == 0:
		return len(path) == 0
	case c[0].optional && c[1:].matches(path):
		return true
	}
	return len(path) > 0 && c[0].matches(path[0]) && c[1:].matches(path[1:])
}

func (e entry) matches(s step) bool {
	return e.key == s.key &&
		(e.value == "" || s.value == "" || e.value == s.value || s.isPattern() && mayOverlap(e.value, s.value))
}
