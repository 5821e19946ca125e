package chart

import (
	"slices"
	"strings"
	"testing"
)

// TestManifestsNameNoNamespace checks that the output of helm template can be applied in any namespace.
func TestManifestsNameNoNamespace(t *testing.T) {
	const namespace = "rendered-here"
	for _, values := range []string{"", "kind: Deployment", "kind: DaemonSet", "maintenance: [3]", every(t)} {
		manifests, err := textsIn(t, namespace, values)
		if err != nil {
			t.Fatal(err)
		}
		for name, text := range manifests {
			if strings.Contains(text, namespace) && !strings.HasSuffix(name, "NOTES.txt") {
				t.Errorf("%s names the namespace that it was rendered for, with the values %.40q", name, values)
			}
		}
	}
}

// TestPodNamespace checks that the seed's variable is defined exactly once, as server-side apply requires.
func TestPodNamespace(t *testing.T) {
	const ownVariable = "env: [{name: POD_NAMESPACE, valueFrom: {fieldRef: {fieldPath: metadata.namespace}}}]"
	for _, values := range []string{"", ownVariable} {
		var sources []string
		for _, v := range must(t, values).pod().Spec.Containers[0].Env {
			if v.Name == "POD_NAMESPACE" {
				sources = append(sources, v.ValueFrom.FieldRef.FieldPath)
			}
		}
		if !slices.Equal(sources, []string{"metadata.namespace"}) {
			t.Errorf("with the values %q, POD_NAMESPACE is set from %q", values, sources)
		}
	}
}
