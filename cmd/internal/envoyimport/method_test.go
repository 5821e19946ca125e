package envoyimport

import "testing"

// TestGetIsNotHead: Envoy's service compares methods verbatim, so imported policies do too.
func TestGetIsNotHead(t *testing.T) {
	set, _ := imported(t, `
domain: d
descriptors:
  - {key: method, value: GET, rate_limit: {unit: minute, requests_per_unit: 5}}
  - {key: method, value: HEAD, rate_limit: {unit: minute, requests_per_unit: 7}}
`)
	for method, want := range map[string]int64{"GET": 5, "HEAD": 7} {
		if matched, _ := found(t, set, "d", []string{"method", method}); len(matched) != 1 || matched[0].Limits[0].Count != want {
			t.Errorf("%s matches %d policies, want only that of %d/min", method, len(matched), want)
		}
	}
}
