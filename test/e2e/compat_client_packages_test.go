package e2e

import (
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/drossel-dev/drossel/test/machine"
	"github.com/drossel-dev/drossel/test/release"
)

// TestPackagesOfReleases covers the released Node.js and Python clients. Their exported API must still
// exist. The release's driver, a program written for that release, must pass the release's cases
// against this daemon, both with the released client and with the current one.
func TestPackagesOfReleases(t *testing.T) {
	machine.Heavy(t)
	t.Parallel()
	for _, commit := range release.Since(release.Third) {
		t.Run(release.Name(commit), func(t *testing.T) {
			t.Parallel()
			source := release.Source(t, commit)
			oldNode := copyNodePackage(t, filepath.Join(source, nodeClientDir), source)
			runNodeTool(t, oldNode, "node", "node_modules/typescript/bin/tsc", "--noCheck")
			newNode := copyNodePackage(t, nodeClient(t), source)
			python := func(client string, args ...string) *exec.Cmd {
				cmd := pythonTool(t, args...)
				cmd.Dir = filepath.Join(client, pythonClientDir)
				return cmd
			}

			lister := filepath.Join(repo(t), "test/e2e/testdata/exports")
			keepsExports(t, nodeTool(t, oldNode, "node", lister+".mjs"), nodeTool(t, newNode, "node", lister+".mjs"))
			keepsExports(t, python(source, lister+".py"), python(repo(t), lister+".py"))

			program := releasedPythonDriver(t, source)
			drivers := map[string]driver{
				"released Node.js": startDriver(t, nodeTool(t, oldNode, "node", "test/driver.js")),
				"current Node.js":  startDriver(t, nodeTool(t, newNode, "node", "test/driver.js")),
				"released Python":  startDriver(t, python(source, program, "sync")),
				"current Python":   startDriver(t, python(repo(t), program, "sync")),
			}
			c := newClientClusterFor(t, source, 3)
			for _, client := range []string{"released", "current"} {
				t.Run(client, func(t *testing.T) {
					c.keepsDeniedCharges = client == "released" && !slices.Contains(release.Since(release.Sixth), commit)
					c.runMiddlewareCases(t, drivers[client+" Node.js"], "express")
					c.runMiddlewareCases(t, drivers[client+" Python"], "flask")
				})
			}
			c.runClientCases(t, drivers)
		})
	}
}

// releasedPythonDriver returns a copy of a release's driver. The original clears its list of errors after
// each reply, and so may drop an error of the request that follows. The copy clears it first.
func releasedPythonDriver(t *testing.T, source string) string {
	t.Helper()
	dir := t.TempDir()
	if err := os.CopyFS(dir, os.DirFS(filepath.Join(source, pythonClientDir, "tests"))); err != nil {
		t.Fatal(err)
	}
	program := filepath.Join(dir, "driver.py")
	text, err := os.ReadFile(program)
	if err != nil {
		t.Fatal(err)
	}
	const reply = `print(json.dumps({**result, "errors": len(driver.errors)}), flush=True)` + "\n        driver.errors.clear()"
	const fixed = `errors = len(driver.errors); driver.errors.clear(); ` +
		`print(json.dumps({**result, "errors": errors}), flush=True)`
	if err := os.WriteFile(program, []byte(strings.Replace(string(text), reply, fixed, 1)), 0o600); err != nil {
		t.Fatal(err)
	}
	return program
}

// copyNodePackage returns a copy of the Node.js client in the directory client, with the test programs of
// the tree source and the current development dependencies.
func copyNodePackage(t *testing.T, client, source string) string {
	t.Helper()
	dir := t.TempDir()
	if err := os.Symlink(filepath.Join(nodeClient(t), "node_modules"), filepath.Join(dir, "node_modules")); err != nil {
		t.Fatal(err)
	}
	const script = `tar -C "$0" --exclude ./node_modules --exclude ./test -c . | tar -x; cp -R "$1/test" .`
	runNodeTool(t, dir, "bash", "-ec", script, client, filepath.Join(source, nodeClientDir))
	return dir
}

// keepsExports runs two commands that list an API. The second must print every line of the first.
func keepsExports(t *testing.T, before, now *exec.Cmd) {
	t.Helper()
	list := func(cmd *exec.Cmd) []string {
		cmd.Stderr = t.Output()
		out, err := cmd.Output()
		if err != nil || !strings.Contains(string(out), "Drossel.check") {
			t.Fatalf("%q does not list Drossel.check: %v\n%s", cmd.Args, err, out)
		}
		return strings.Split(string(out), "\n")
	}
	current := list(now)
	for _, line := range list(before) {
		if !slices.Contains(current, line) {
			t.Errorf("programs written for the release may break, because this no longer holds: %s", line)
		}
	}
}
