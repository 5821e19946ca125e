package apikeys

import (
	"maps"
	"slices"
	"strings"

	"github.com/drossel-dev/drossel/bucket/policy"
)

// A model in a key has several spellings, as an API key has. From cluster version 3, they share the bucket
// of its policy.ModelName in lower case.

const modelAttribute = "model"

// HasModel reports whether a part of p's key can be a model.
func HasModel(p *policy.Policy) bool { return modelPart(p) >= 0 }

func modelPart(p *policy.Policy) int {
	return slices.IndexFunc(p.Key, func(part string) bool {
		return part == modelAttribute ||
			(strings.Contains(part, modelAttribute) && slices.Contains(strings.Split(part, "|"), modelAttribute))
	})
}

// modelOf returns the model in a request's key as it was sent. It is "" if there is none, or if it is a secret.
func modelOf(p *policy.Policy, req *policy.Request) (model string) {
	if HasModel(p) && p.Public(req, modelAttribute) != "" {
		p.EachPart(req, func(name, value string) {
			if name == modelAttribute {
				model = value
			}
		})
	}
	return model
}

func sharedSpelling(model string) string { return strings.ToLower(policy.ModelName(model)) }

// withModel returns a request whose key has another spelling of its model.
func withModel(p *policy.Policy, req policy.Request, model string) policy.Request {
	switch {
	case req.Parts != nil:
		req.Parts = slices.Clone(req.Parts)
		req.Parts[modelPart(p)] = model
	case req.Key != "":
		req.Key = model
	default:
		req.Attributes = maps.Clone(req.Attributes)
		req.Attributes[modelAttribute] = model
	}
	return req
}

// modelSpellings returns the request, and the same with the other usual spellings of its model.
func modelSpellings(p *policy.Policy, req *policy.Request) []policy.Request {
	all := []policy.Request{*req}
	if model := modelOf(p, req); model != "" {
		name := policy.ModelName(model)
		for _, spelling := range []string{name, "models/" + name, name + ":latest", sharedSpelling(model)} {
			all = append(all, withModel(p, *req, spelling))
		}
	}
	return all
}
