package policy

import (
	"maps"
	"slices"

	"go.yaml.in/yaml/v3"
)

// AllowedModels lists the models that the customers of the daemon's LLM proxy may use. Each list has
// patterns, in which "*" matches any text. An empty list allows no model.
type AllowedModels struct {
	// Keys, Users, Tenants and Tiers are searched in this order, and the first entry for a customer applies.
	Keys                  map[KeyHash][]string
	Users, Tenants, Tiers map[string][]string
	// Default applies to customers without an entry.
	Default []string
}

var allModels = []string{"*"}

// For returns the patterns that apply to the owner of a key. The slice is shared. If a is nil, all
// models are allowed.
func (a *AllowedModels) For(k *APIKey) []string {
	if a == nil {
		return allModels
	}
	if patterns, ok := a.Keys[k.Hash]; ok {
		return patterns
	}
	if patterns, ok := a.Users[k.User]; ok {
		return patterns
	}
	if patterns, ok := a.Tenants[k.Tenant]; ok {
		return patterns
	}
	if patterns, ok := a.Tiers[k.Tier]; ok {
		return patterns
	}
	return a.Default
}

// tiers returns the tiers that have an entry. a may be nil.
func (a *AllowedModels) tiers() []string {
	if a == nil {
		return nil
	}
	return slices.Sorted(maps.Keys(a.Tiers))
}

// AllowedModels returns the set's allowed models, or nil. They are shared and must not be modified.
func (s *Set) AllowedModels() *AllowedModels {
	if s == nil {
		return nil
	}
	return s.def.AllowedModels
}

var allowedModelsGrammar = grammar{name: "allowed_models", fields: []string{"default", "tiers", "tenants", "users", "keys"}}

func (r *reader) allowedModels(n *yaml.Node) {
	const where = "llm_proxy: allowed_models: "
	m := r.mapping(n, where, allowedModelsGrammar)
	if m == nil {
		return
	}
	asName := func(n *yaml.Node) string { return n.Value }
	asHash := func(n *yaml.Node) (h KeyHash) {
		if err := h.UnmarshalText([]byte(n.Value)); err != nil {
			r.errorf(n, "%skeys: %v", where, err)
		}
		return h
	}
	r.AllowedModels = &AllowedModels{
		Keys:    modelsBy(r, m.values["keys"], where+"keys: ", asHash),
		Users:   modelsBy(r, m.values["users"], where+"users: ", asName),
		Tenants: modelsBy(r, m.values["tenants"], where+"tenants: ", asName),
		Tiers:   modelsBy(r, m.values["tiers"], where+"tiers: ", asName),
	}
	// It is required, so that a customer with a misspelled tier does not get all models by accident.
	if v := r.required(m, where, "default", `the models of all other customers: [] for none, or ["*"] for all`); v != nil {
		r.AllowedModels.Default = r.modelPatterns(v, where+"default: ")
	}
}

// modelsBy reads a mapping from customers to their models. n may be nil. Messages do not quote the
// customer, because that may be an API key in place of its hash.
func modelsBy[K comparable](r *reader, n *yaml.Node, where string, parse func(*yaml.Node) K) map[K][]string {
	if n == nil || !r.expect(n, yaml.MappingNode, where, `a mapping to lists of models, such as {free: ["small-*"]}`) {
		return nil
	}
	all := make(map[K][]string)
	for i := 0; i+1 < len(n.Content); i += 2 {
		name := n.Content[i]
		if !r.expectText(name, where, "a name") {
			continue
		}
		key := parse(name)
		if _, duplicate := all[key]; duplicate {
			r.errorf(name, "%sthis entry appears twice: merge the two lists", where)
		}
		all[key] = r.modelPatterns(n.Content[i+1], where)
	}
	return all
}

func (r *reader) modelPatterns(n *yaml.Node, where string) (patterns []string) {
	if !r.expect(n, yaml.SequenceNode, where, `a list of models, such as [large-1, "small-*"]`) {
		return nil
	}
	for _, item := range n.Content {
		if r.expectText(item, where, "a model") {
			patterns = append(patterns, item.Value)
		}
	}
	return patterns
}

// expectText reports whether n is a scalar that is not empty, and records an error if not.
func (r *reader) expectText(n *yaml.Node, where, want string) bool {
	if !r.expect(n, yaml.ScalarNode, where, want) {
		return false
	}
	if n.Value == "" {
		r.errorf(n, "%san empty text: want %s", where, want)
	}
	return n.Value != ""
}
