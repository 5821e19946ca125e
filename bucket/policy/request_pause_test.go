package policy

import (
	"strings"
	"testing"
)

func TestPausableIsRefused(t *testing.T) {
	const api = "policies: {api: {key: [user], pausable: true, "
	for text, want := range map[string]string{
		api + "limits: [{rate: 10/s}], consistency: strict}}":      "pausable: Redis",
		api + "limits: [{rate: 10/s}], sample: 50%}}":              "pausable: a sampled",
		api + "limits: [{rate: 10/s}], block_for: 1m}}":            "pausable: block_for",
		api + "limits: [{rate: 10/s}], cost: {after: true}}}":      "remove after",
		api + "limits: [{rate: 10/s}], redis_keys: 'a<user>'}}":    "remove redis_keys",
		api + "limits: [{rate: 10/s}], shadow: true}}":             "only an enforced rate",
		api + "limits: {in_flight: 1}}}":                           "only an enforced rate",
		api + "limits: [{rate: 10/s}]}}\nllm_proxy: {pause: api}":  "key: [upstream, model]",
		api + "limits: [{rate: 10/s}]}}\nllm_proxy: {pause: true}": "want the name of a policy",
	} {
		if _, err := Parse("limits", []byte("version: 1\n"+text)); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %v, want %q", text, err, want)
		}
	}
}
