package server

import (
	"strings"
	"testing"
)

func TestNumberOfProxiesBesideNetworks(t *testing.T) {
	f := forwardAuthFlags{fail: "auto", proxies: 1, networks: []string{"private"}}
	if err := f.validate(); err != nil {
		t.Errorf("with the default number: %v", err)
	}
	f.proxies = 2
	if err := f.validate(); err == nil || !strings.Contains(err.Error(), "--trusted-proxies has no effect") {
		t.Errorf("got %v, want a refusal", err)
	}
}
