package policy

import "go.yaml.in/yaml/v3"

// LLMProxy says which calls the daemon's LLM proxy refuses, besides those to models that are not allowed.
type LLMProxy struct {
	// RefuseUnknownIDs refuses calls that name an object at the provider whose owner is not known.
	RefuseUnknownIDs bool
	// RefuseUnpriced refuses calls that ask for media, tools or service tiers without a price.
	RefuseUnpriced bool
}

// LLMProxy returns the set's settings for the LLM proxy.
func (s *Set) LLMProxy() LLMProxy {
	if s == nil {
		return LLMProxy{}
	}
	return s.def.LLMProxy
}

var llmProxyGrammar = grammar{name: "llm_proxy", fields: []string{"allowed_models", "refuse_unknown_ids", "refuse_unpriced"}}

// llmProxy reads the llm_proxy section.
func (r *reader) llmProxy(n *yaml.Node) {
	section := r.mapping(n, "llm_proxy: ", llmProxyGrammar)
	if section == nil {
		return
	}
	if v := section.values["allowed_models"]; v != nil {
		r.allowedModels(v)
	}
	if v := section.values["refuse_unknown_ids"]; v != nil {
		r.LLMProxy.RefuseUnknownIDs = r.boolean(v, "llm_proxy: refuse_unknown_ids: ")
	}
	if v := section.values["refuse_unpriced"]; v != nil {
		r.LLMProxy.RefuseUnpriced = r.boolean(v, "llm_proxy: refuse_unpriced: ")
	}
}
