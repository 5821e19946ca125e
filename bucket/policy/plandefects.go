package policy

import (
	"fmt"
	"maps"
	"slices"
	"strings"
)

// planDefects validates a variant's limits.
func (p *Policy) planDefects() []defect {
	ds := append(p.limitDefects(), p.banLimitDefects()...)
	if p.Unlimited {
		return ds
	}
	for _, text := range p.sampleProblems() {
		ds = append(ds, defect{"limits", -1, text})
	}
	for _, text := range p.weightProblems() {
		if !strings.Contains(text, noSuchUnit) { // a tier need not have a limit for the weighted unit
			ds = append(ds, defect{"limits", -1, text})
		}
	}
	return ds
}

// overridesProblem describes what is wrong with the keys of p.Overrides, or returns "".
func (p *Policy) overridesProblem(attrs map[string]Attribute) string {
	if len(p.Overrides) == 0 {
		return ""
	}
	if len(p.Key) == 0 {
		return "overrides: the policy has no key: remove them"
	}
	parts := parseKeyParts(p.Key, attrs)
	for _, part := range parts {
		for i, name := range part.names {
			if part.attrs[i].Hash {
				return fmt.Sprintf("overrides: values of %s are secrets and must not appear here: use tiers", quoted(name))
			}
		}
	}
	seen := map[string]string{}
	for _, text := range slices.Sorted(maps.Keys(p.Overrides)) {
		key, problem := canonicalOverrideKey(parts, text)
		if problem != "" {
			return "overrides: " + problem
		}
		if other, duplicate := seen[key]; duplicate {
			return fmt.Sprintf("overrides: %s and %s are the same key: remove one", quoted(other), quoted(text))
		}
		seen[key] = text
	}
	return ""
}

// canonicalOverrideKey converts the key of an override to the form that KeyText returns, masking
// addresses. If the key is invalid, problem describes why.
func canonicalOverrideKey(parts []keyPart, text string) (key, problem string) {
	if strings.Contains(text, `"`) { // already quoted as by KeyText
		return text, ""
	}
	values := strings.Split(text, "|")
	if len(values) != len(parts) {
		return "", fmt.Sprintf("%s has %d parts, but the key has %d: separate the parts with |, and quote a part "+
			"that contains one: '\"a|b\"'", quoted(text), len(values), len(parts))
	}
	for i, value := range values {
		if kind := parts[i].attrs[0]; kind.isAddress() {
			b, err := kind.appendAddress(nil, value)
			if err != nil {
				return "", fmt.Sprintf("%s: %v", quoted(text), err)
			}
			values[i] = string(b)
		}
	}
	return strings.Join(values, "|"), ""
}
