package envoyimport

import (
	"errors"
	"slices"
	"strings"
	"testing"

	"go.yaml.in/yaml/v3"

	"github.com/drossel-dev/drossel/bucket/policy"
)

const configMap = `apiVersion: v1
kind: ConfigMap
metadata: {name: limits}
data:
  edge.yaml: |
    domain: edge
    descriptors:
      - key: client
        rate_limit: {unit: minute, requests_per_unit: 5}
  mesh.yaml: |-

    domain: mesh
    descriptors: [{key: user, rate_limit: {unit: day, requests_per_unit: 9}}]
`

// sources returns the names of the policies, each with the place that it is from.
func sources(t *testing.T, text string) (all []string, res *Result, err error) {
	t.Helper()
	res, err = Import([]File{{"f", []byte(text)}})
	if err != nil {
		return nil, nil, err
	}
	var doc yaml.Node
	if err := yaml.Unmarshal(res.Policies, &doc); err != nil {
		t.Fatal(err)
	}
	policies := valueOf(doc.Content[0], "policies")
	for i := 0; i < len(policies.Content); i += 2 {
		all = append(all, policies.Content[i].Value+" "+strings.TrimPrefix(policies.Content[i].HeadComment, "# "))
	}
	return all, res, nil
}

// TestUnpack imports what Kubernetes and Helm keep configurations in.
func TestUnpack(t *testing.T) {
	indented := "  - " + strings.ReplaceAll(strings.TrimSuffix(configMap, "\n"), "\n", "\n    ") + "\n"
	for name, c := range map[string]struct {
		text string
		want []string
	}{
		"plain":             {"domain: edge\ndescriptors:\n- {key: a, rate_limit: {unit: day}}\n", []string{"edge.a f:3"}},
		"a ConfigMap":       {configMap, []string{"edge.client f:8", "mesh.user f:13"}},
		"with CRLF":         {strings.ReplaceAll(configMap, "\n", "\r\n"), []string{"edge.client f:8", "mesh.user f:13"}},
		"several documents": {"---\napiVersion: v1\nkind: Service\n---\n" + configMap + "---\n", []string{"edge.client f:12", "mesh.user f:17"}},
		"a List":            {"apiVersion: v1\nkind: List\nitems:\n" + indented, []string{"edge.client f:11", "mesh.user f:16"}},
		"as JSON": {
			`{"apiVersion": "v1", "kind": "ConfigMap", "data": {"c": "domain: edge\ndescriptors:\n- key: a\n  rate_limit: {unit: day}\n"}}`,
			[]string{"edge.a f:1"},
		},
		"values with a text": {
			"image: x\nratelimit:\n  config: |\n    domain: edge\n    descriptors:\n    - {key: a, rate_limit: {unit: day}}\n", []string{"edge.a f:6"},
		},
		"values": {
			"image: x\nratelimit:\n  config:\n    domain: edge\n    descriptors:\n    - {key: a, rate_limit: {unit: day}}\n", []string{"edge.a f:6"},
		},
		"a ConfigMap in a text": {
			"extra:\n- |\n  apiVersion: v1\n  kind: Secret\n- |\n  domain: edge\n  descriptors: [{key: a, rate_limit: {unit: day}}]\n", []string{"edge.a f:7"},
		},
	} {
		t.Run(name, func(t *testing.T) {
			got, _, err := sources(t, c.text)
			if err != nil || !slices.Equal(got, c.want) {
				t.Errorf("%q, %v, want %q", got, err, c.want)
			}
		})
	}
}

// TestUnpackSkipsOtherEntries: what is no configuration is noted, and does not matter.
func TestUnpackSkipsOtherEntries(t *testing.T) {
	got, res, err := sources(t, configMap+"  nginx.conf: |\n    server {}\n  app.yaml: |\n    domain: a.example\n    port: 5\nbinaryData: {x: AAAA}\n")
	if err != nil || len(got) != 2 || len(res.Notes) != 3 || res.Lossy() {
		t.Fatalf("%q, %+v, %v", got, res, err)
	}
	for i, want := range []string{
		`f:14: data: "nginx.conf" is not a rate limit configuration: skipped`, `f:16: data: "app.yaml" is not a rate limit configuration: skipped`,
		"f:19: binaryData: skipped: the service reads only text",
	} {
		if res.Notes[i].String() != want {
			t.Errorf("%v, want %s", res.Notes[i], want)
		}
	}
}

// TestUnpackErrors: an error says what was found, or where in the file a configuration is wrong.
func TestUnpackErrors(t *testing.T) {
	const none = "no configuration of Envoy's rate limit service (with domain and descriptors): found "
	for name, c := range map[string][2]string{
		"other objects":        {"apiVersion: v1\nkind: Service\n---\napiVersion: x\nkind: EnvoyFilter\n", "f:1:1: " + none + "kind Service, kind EnvoyFilter"},
		"another ConfigMap":    {"apiVersion: v1\nkind: ConfigMap\ndata: {a: b}\n", "f:1:1: " + none + `a ConfigMap with "a"`},
		"an empty ConfigMap":   {"apiVersion: v1\nkind: ConfigMap\n", "f:1:1: " + none + "a ConfigMap without data"},
		"policies":             {"version: 1\npolicies: {}\n", "f:1:1: " + none + "Drossel policies"},
		"something else":       {"a: 1\nb: [2]\n", "f:1:1: " + none + `fields "a", "b"`},
		"a field in an entry":  {strings.Replace(configMap, "unit: minute", "unti: minute", 1), `f:9:21: "client": rate_limit: unit is missing: want second, minute, hour, day, week, month, year`},
		"an entry not in YAML": {strings.Replace(configMap, "    descriptors: [", "    descriptors: [[", 1), "f:13:18: this [ is not closed: add the matching ]"},
		"two in an entry":      {strings.Replace(configMap, "  mesh.yaml: |-\n", "    ---\n", 1), "f:10:5: a second document starts here, which Envoy's service does not read: write an entry for each domain"},
		"a template":           {"apiVersion: v1\nkind: ConfigMap\ndata:\n  {{- toYaml .Values.a | nindent 2 }}\n", "f:4:3: this is a Helm template, not YAML: import the output of helm template"},
	} {
		t.Run(name, func(t *testing.T) {
			_, err := Import([]File{{"f", []byte(c[0])}})
			bad, ok := errors.AsType[*policy.ParseError](err)
			if !ok || bad.Problems[0].String() != c[1] {
				t.Errorf("%v\nwant %s", err, c[1])
			}
		})
	}
}
