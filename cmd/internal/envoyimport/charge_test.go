package envoyimport

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/drossel-dev/drossel/bucket/policy"
)

const budgets = `domain: llm
descriptors:
- key: user
  rate_limit: {unit: day, requests_per_unit: 1000}
- key: path
  value: /v1/*
  descriptors:
  - {key: user, rate_limit: {unit: hour, requests_per_unit: 7}}
- {key: generic_key, value: tokens, rate_limit: {unit: day, requests_per_unit: 9}}
- {key: generic_key, value: calls, rate_limit: {unit: day, requests_per_unit: 8}}
`

// chargedAfter returns the policies that are charged when a request has ended.
func chargedAfter(t *testing.T, texts ...string) (names []string, res *Result, err error) {
	t.Helper()
	var files []File
	for i, text := range texts {
		files = append(files, File{fmt.Sprint("f", i), []byte(text)})
	}
	if res, err = Import(files); err != nil {
		return nil, nil, err
	}
	set, err := policy.Parse("limits.yaml", res.Policies)
	if err != nil {
		t.Fatal(err)
	}
	for _, p := range set.Definition().Policies {
		if p.CostAfter {
			names = append(names, p.Name)
		}
	}
	return names, res, nil
}

// TestCharges: what Envoy sends when a response has ended is charged whether it fits or not, and only Envoy's own configuration says what that is.
func TestCharges(t *testing.T) {
	routes := func(limits string) string {
		return "static_resources: {listeners: [{filter_chains: [{filters: [{typed_config: {route_config: {virtual_hosts: [{domains: ['*'], routes: [{route: {rate_limits: [" +
			limits + "]}}]}]}}}]}]}]}\n"
	}
	const user = "{request_headers: {header_name: x-user, descriptor_key: user}}"
	for name, c := range map[string]struct {
		envoy string
		want  []string
	}{
		"nothing at the end": {routes("{actions: [" + user + "]}"), nil},
		"one entry":          {routes("{actions: [" + user + "]}, {apply_on_stream_done: true, hits_addend: {number: 5}, actions: [" + user + "]}"), []string{"llm.user"}},
		"two entries": {
			routes("{apply_on_stream_done: true, actions: [{request_headers: {header_name: ':path', descriptor_key: path}}, " + user + "]}"),
			[]string{"llm.path=/v1/*.user"},
		},
		"an entry that may be left out": {
			routes("{apply_on_stream_done: true, actions: [{request_headers: {header_name: ':path', descriptor_key: path, skip_if_absent: true}}, " + user + "]}"),
			[]string{"llm.path=/v1/*.user", "llm.user"},
		},
		"a value":        {routes("{apply_on_stream_done: true, actions: [{generic_key: {descriptor_value: tokens}}]}"), []string{"llm.generic_key=tokens"}},
		"another value":  {routes("{apply_on_stream_done: true, actions: [{generic_key: {descriptor_value: images}}]}"), nil},
		"a dump as JSON": {`{"configs": [{"rateLimits": [{"applyOnStreamDone": true, "actions": [{"genericKey": {"descriptorValue": "tokens"}}]}]}]}`, []string{"llm.generic_key=tokens"}},
		"a part alone":   {"domains: ['*']\nrate_limits:\n- apply_on_stream_done: true\n  actions:\n  - " + user + "\n", []string{"llm.user"}},
		"in a ConfigMap": {
			"apiVersion: v1\nkind: ConfigMap\ndata:\n  envoy.yaml: |\n    domains: ['*']\n    rate_limits: [{apply_on_stream_done: true, actions: [" + user + "]}]\n",
			[]string{"llm.user"},
		},
	} {
		got, res, err := chargedAfter(t, budgets, c.envoy)
		slices.Sort(got)
		if err != nil || !slices.Equal(got, c.want) || len(res.Notes) > 0 {
			t.Errorf("%s: %q, %v, %+v, want %q", name, got, err, res, c.want)
		}
	}
	got, res, err := chargedAfter(t, budgets)
	if err != nil || len(got) > 0 || len(res.Notes) > 0 {
		t.Errorf("without Envoy's own configuration: %q, %v, %+v, want no late charges and no notes", got, err, res)
	}
	_, res, err = chargedAfter(t, budgets, routes("{apply_on_stream_done: true, actions: [{extension: {name: x}}]}"))
	if err != nil || !res.Lossy() {
		t.Errorf("keys that are not known: %v, %+v, want a note", err, res)
	}
	if _, _, err = chargedAfter(t, routes("{actions: ["+user+"]}")); err == nil || !strings.Contains(err.Error(), "found only Envoy's own configuration") {
		t.Errorf("nothing but Envoy's own configuration: %v", err)
	}
}
