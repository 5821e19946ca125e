package policy

import "strings"

// ModelName returns the name of a model without the parts that its provider treats as optional: Gemini's
// prefix "models/", and Ollama's default registry, namespace and tag. Bills and reports use this name.
// Conditions, weights, prices and keys also ignore its case, as Ollama does.
func ModelName(text string) string {
	const tag = ":latest"
	for _, prefix := range [...]string{"models/", "registry.ollama.ai/", "library/"} {
		if n := len(prefix); len(text) > n && text[n-1] == '/' && strings.EqualFold(text[:n], prefix) {
			text = text[n:]
		}
	}
	if end := len(text) - len(tag); end > 0 && text[end] == ':' && strings.EqualFold(text[end:], tag) {
		return text[:end]
	}
	return text
}

// foldedModel returns the form in which the names of models are compared.
func foldedModel(text string) string { return strings.ToLower(ModelName(text)) }

// modelPattern normalizes a pattern. An optional part next to a "*" stays, because "models/*" and
// "*:latest" would otherwise match every model.
func modelPattern(text string) string {
	text = strings.ToLower(text)
	name := ModelName(text)
	if strings.HasPrefix(name, "*") != strings.HasPrefix(text, "*") || strings.HasSuffix(name, "*") != strings.HasSuffix(text, "*") {
		return text
	}
	return name
}

// untagged returns the model of a pattern for all of its tags, such as "llama3:*", or "". That pattern also
// matches the name without a tag.
func (s normalizer) untagged(pattern string) string {
	if name, ok := strings.CutSuffix(pattern, ":*"); ok && s == asModel && !strings.Contains(name, "*") {
		return foldedModel(name)
	}
	return ""
}

// MatchesModel reports whether a model matches a pattern, as in a Condition on the attribute "model".
func MatchesModel(pattern, model string) bool {
	if matches(pattern, model) {
		return true
	}
	whole, name := asModel.forms(model)
	normalized := modelPattern(pattern)
	return matches(normalized, whole) || matches(normalized, name) || (name != "" && name == asModel.untagged(pattern))
}
