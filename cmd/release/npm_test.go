package main

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// testNPMPackage installs the tarball into an empty project, and loads each of its modules.
func testNPMPackage(t *testing.T, tarball string) {
	project := t.TempDir()
	_, err := output(t.Context(), project, "npm", "install", "--prefix", ".", "--offline", "--no-audit", tarball)
	if err != nil {
		t.Fatal(err)
	}
	got, err := output(t.Context(), project, "node", "--no-experimental-require-module", "--eval", `console.log(
		require("./node_modules/drossel/package.json").version, typeof require("drossel").Drossel,
		["express", "fastify", "fetch", "hono"].every((name) => require("drossel/" + name).limit))`)
	if want := version[1:] + " function true"; err != nil || got != want {
		t.Errorf("got %q, %v, want %q", got, err, want)
	}
	if _, err := output(t.Context(), project, "node", "--input-type=module", "--eval", `import "drossel"`); err != nil {
		t.Error(err)
	}
	modules := filepath.Join(project, "node_modules")
	if installed, _ := filepath.Glob(filepath.Join(modules, "[^.]*")); len(installed) != 1 {
		t.Errorf("the package has dependencies: %q", installed)
	}
	if types, err := os.ReadFile(filepath.Join(modules, "drossel/dist/client.d.ts")); !strings.Contains(string(types), "check(") {
		t.Errorf("the package does not declare its types: %v", err)
	}
}
