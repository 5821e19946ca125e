package policy_test

import (
	"strings"
	"testing"

	"github.com/drossel-dev/drossel/bucket/policy"
)

func TestExtras(t *testing.T) {
	set, err := policy.Parse("f", []byte(`version: 1
prices:
  m: {input_tokens: 2, output_tokens: 4, cache: {read: 1}, media: {audio_input: 40, audio_cache_read: 10, image_output: 30},
    tools: {web_search_per_prompt: 0.035}, service_tiers: {flex: {media: {image_output: 15}}}}
  default: {input_tokens: 2, tools: {web_search: 0.01, file_search: 0.002}}
policies: {p: {key: [tenant], usage: true, limits: {price: 100/month}}}`))
	if err != nil {
		t.Fatal(err)
	}
	p, _ := set.Policy("p")
	type counts = map[string]int64
	req := &policy.Request{Attributes: map[string]string{"tenant": "acme", "model": "m"}}
	used := counts{"input_tokens": 100, "output_tokens": 100}
	const text = 80*2 + 20*1 + 100*4
	for _, c := range []struct {
		media, tools   counts
		tier, unpriced string
		millionths     int64
	}{
		{media: counts{"audio_input": 30, "audio_cache_read": 5}, millionths: 50*2 + 30*40 + 15*1 + 5*10 + 100*4},
		{media: counts{"image_input": 30, "image_output": 100}, tier: "flex", millionths: 80*2 + 20*1 + 100*15},
		{tools: counts{"web_search": 3, "file_search": 2}, millionths: text + 35_000 + 2*2000},
		{media: counts{"audio_output": 9}, tools: counts{"new": 1}, millionths: text, unpriced: "media.audio_output tools.new"},
		{tier: "priority", millionths: text, unpriced: "service_tiers.priority"},
	} {
		served := policy.Served{ServiceTier: c.tier, CacheRead: 20, Extras: &policy.Extras{Media: c.media, Tools: c.tools}}
		charged, _ := p.ServedCosts(p.Terms(req), used, &served)
		bill, _ := p.Bill(req)
		tariff := p.Tariff(&bill)
		set.Reprice(&bill, &tariff, served)
		if billed, _ := tariff.Amount(&bill, policy.Price, 1, used); billed != c.millionths*1000 || charged[0] != billed {
			t.Errorf("%+v: charged %d, billed %d", c, charged, billed)
		}
		if got := strings.Join(set.Unpriced(req, served), " "); got != c.unpriced || tariff.Unpriced() != (got != "") {
			t.Errorf("%+v: unpriced: %q, %v", c, got, tariff.Unpriced())
		}
	}
	for _, bad := range []policy.Extras{{Media: counts{"audio": 1}}, {Media: counts{"audio_input": -1}}, {Tools: counts{"x": 1 << 40}}} {
		if (&policy.Served{Extras: &bad}).Validate(used) == nil {
			t.Errorf("%v is accepted", bad)
		}
	}
}
