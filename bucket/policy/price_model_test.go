package policy_test

import (
	"fmt"
	"testing"

	"github.com/drossel-dev/drossel/bucket/policy"
)

// Conditions, prices and allowed models agree on which names are one model.
func TestModelSpellings(t *testing.T) {
	same := []string{"big", "BIG", "models/big", "big:latest", "registry.ollama.ai/library/big:LATEST"}
	for _, others := range []int{0, 20} { // many prices are looked up in a map
		for _, pattern := range append([]string{"models/b*g", "big:*"}, same...) {
			text := fmt.Sprintf("version: 1\npolicies: {p: {when: {model: %[1]q}, key: [], limits: {price: 1/day}}}\n"+
				"prices:\n  default: {input_tokens: 1}\n  %[1]q: {input_tokens: 2}\n", pattern)
			for i := range others {
				text += fmt.Sprintf("  m%d: {input_tokens: 1}\n", i)
			}
			set, err := policy.Parse("f", []byte(text))
			if err != nil {
				t.Fatal(err)
			}
			p, _ := set.Policy("p")
			for i, model := range append(same, "bigger", "org/big", "") {
				req, want := &policy.Request{Attributes: map[string]string{"model": model}}, i < len(same)
				matching, _ := set.Match(req, nil)
				price, _ := p.UsedCosts(p.Terms(req), map[string]int64{"input_tokens": 1})
				if (len(matching) == 1) != want || (price[0] == 2000) != want || policy.MatchesModel(pattern, model) != want {
					t.Errorf("%q and %q: %d policies, price %d; want a match: %v", pattern, model, len(matching), price, want)
				}
			}
		}
	}
	for _, pattern := range []string{"models/*", "*:latest", "big", "big*:latest"} {
		if policy.MatchesModel(pattern, "big:70b") {
			t.Errorf("%q matches big:70b", pattern)
		}
	}
}

func TestBillsSpellModelsAsThePoliciesDo(t *testing.T) {
	set, err := policy.Parse("f", []byte(`version: 1
prices: {models/Big: {input_tokens: 2}, "other*": {input_tokens: 1}}
llm_proxy: {allowed_models: {default: [BIG], tenants: {acme: [Qwen/Qwen3-8B]}}}
policies: {p: {key: [tenant], usage: true, limits: {price: 1/day}}}`))
	if err != nil {
		t.Fatal(err)
	}
	p, _ := set.Policy("p")
	for model, want := range map[string]string{
		"big": "Big", "BIG:latest": "Big", "qwen/qwen3-8b": "Qwen/Qwen3-8B", "models/Other-1": "Other-1", "": "",
	} {
		b, _ := p.Bill(&policy.Request{Key: "acme", Attributes: map[string]string{"model": model}})
		if b.Model != want {
			t.Errorf("%q is billed as %q, want %q", model, b.Model, want)
		}
		tariff := p.Tariff(&b)
		set.Reprice(&b, &tariff, policy.Served{Model: "bIG"})
		if b.Model != "Big" {
			t.Errorf("%q, answered by bIG, is billed as %q", model, b.Model)
		}
	}
}
