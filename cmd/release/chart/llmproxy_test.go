package chart

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
)

func TestLLMProxyObjects(t *testing.T) {
	for _, off := range []string{"", "llmProxy: null"} {
		if r := must(t, off); len(r.Service) != 2 || len(r.NetworkPolicy.Spec.Ingress) != 2 {
			t.Errorf("with %q there are parts of the proxy", off)
		}
	}
	r := must(t, "llmProxy: {upstreams: [{name: a, url: 'http://provider.test'}], service: {type: LoadBalancer}}")
	if got := *r.pod().Spec.TerminationGracePeriodSeconds; got != 740 {
		t.Errorf("a pod has %d s to end, want 600 more than without the proxy", got)
	}
	if s := r.Service["drossel-llm"].Spec; s.Type != "LoadBalancer" || len(s.Ports) != 1 || r.Service["drossel"].Spec.Type != "ClusterIP" {
		t.Errorf("want only the proxy to be published: %+v", r.Service)
	}
	if rule := r.NetworkPolicy.Spec.Ingress[2]; rule.Ports[0].Port.IntValue() != 7090 || rule.From != nil {
		t.Errorf("%+v", rule)
	}
}

// TestLLMProxyRuns runs a node with the chart's arguments and files, and calls a mock provider through it.
func TestLLMProxyRuns(t *testing.T) {
	provider := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Header.Get("Authorization") != "Bearer sk-of-providers-first" {
			w.WriteHeader(http.StatusUnauthorized)
		}
	}))
	defer provider.Close()
	r := must(t, fmt.Sprintf("{tableBytes: 16777216, llmProxy: {allow: [GET /ai/v1/files], "+
		"upstreams: [{name: ai, url: %q, credentialSecret: {name: providers, key: first}}]}}", provider.URL))
	folder, at := t.TempDir(), address(t, 1)
	args := mounted(t, r, folder, at)
	for i, arg := range args { // loopback only, and no name to look up
		args[i] = strings.NewReplacer("=:", "="+at+":", "dns:///drossel-nodes.limits.svc:", at+":").Replace(arg)
	}
	n := launch(t, args)
	n.ready(t)
	key, err := command(t, "api-key", "new", "--tenant", "acme", "--addr", at+":7080", "--token-file", folder+"/keys/admin-token").Output()
	if err != nil {
		t.Fatal(err)
	}
	req, _ := http.NewRequestWithContext(t.Context(), http.MethodGet, "http://"+at+":7090/ai/v1/files", nil)
	req.Header.Set("Authorization", "Bearer "+strings.TrimSpace(string(key)))
	res, err := http.DefaultClient.Do(req)
	if err != nil {
		t.Fatal(err)
	}
	if res.Body.Close(); res.StatusCode != http.StatusOK {
		t.Errorf("status %s", res.Status)
	}
	n.end(t)
}
