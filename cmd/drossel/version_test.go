package main

import (
	"encoding/json"
	"strings"
	"testing"

	"github.com/drossel-dev/drossel/cmd/internal/command/versions"
)

func TestVersionNamesTheRelease(t *testing.T) {
	if out := drossel.Run(t, "", "version").Stdout; !strings.HasPrefix(out, "drossel "+versions.Current+" (") {
		t.Errorf("%q does not name release %s", out, versions.Current)
	}
	var got struct{ Release, Version string }
	if err := json.Unmarshal([]byte(drossel.Run(t, "", "version", "--json").Stdout), &got); err != nil {
		t.Fatal(err)
	}
	if module, _ := versions.Build(); got.Release != versions.Current || got.Version != module {
		t.Errorf("got %+v, want release %s and version %s", got, versions.Current, module)
	}
}
