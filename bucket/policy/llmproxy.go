package policy

import (
	"slices"

	"go.yaml.in/yaml/v3"
)

// LLMProxy says which calls the daemon's LLM proxy refuses, besides those to models that are not allowed.
type LLMProxy struct {
	// RefuseUnknownIDs refuses calls that name an object at the provider whose owner is not known.
	RefuseUnknownIDs bool
	// RefuseUnpriced refuses calls that ask for media, tools or service tiers without a price.
	RefuseUnpriced bool
	// Pause names the policy whose key is paused when a provider answers 429, or is empty. That policy
	// is pausable, and its key is the upstream and the model.
	Pause string
}

// LLMProxy returns the set's settings for the LLM proxy.
func (s *Set) LLMProxy() LLMProxy {
	if s == nil {
		return LLMProxy{}
	}
	return s.def.LLMProxy
}

var llmProxyGrammar = grammar{
	name: "llm_proxy", fields: []string{"allowed_models", "refuse_unknown_ids", "refuse_unpriced", "pause"},
}

// llmProxy reads the llm_proxy section. It returns the value of pause, or nil.
func (r *reader) llmProxy(n *yaml.Node) (pause *yaml.Node) {
	section := r.mapping(n, "llm_proxy: ", llmProxyGrammar)
	if section == nil {
		return nil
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
	return section.values["pause"]
}

// pausedPolicy reads the pause of llm_proxy, after the policies.
func (r *reader) pausedPolicy(n *yaml.Node) {
	if n == nil || len(r.err.Problems) > 0 { // a policy with a problem may be missing
		return
	}
	for _, p := range r.policies {
		isByModel := len(p.Key) == 2 && slices.Contains(p.Key, "upstream") && slices.Contains(p.Key, "model")
		if p.Name == n.Value && p.Pausable && isByModel {
			r.LLMProxy.Pause = p.Name
			return
		}
	}
	r.errorf(n, "llm_proxy: pause: want the name of a policy that has pausable: true and key: [upstream, model]")
}
