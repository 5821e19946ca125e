package e2e

import (
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/drossel-dev/drossel/test/release"
)

// changedExports has the names of the Node.js and Python clients that are removed or have changed, such
// as "drossel/express ExpressOptions.policy" or "drossel.Decision.window".
var changedExports = release.Differences{
	"drossel CheckOptions.limit":   optionalRate,
	"drossel PauseOptions.limit":   optionalRate,
	"drossel RefundOptions.limit":  optionalRate,
	"drossel ReserveOptions.limit": optionalRate,
	"drossel WaitOptions.limit":    optionalRate,
	"drossel.InlineLimit":          optionalRate,
}

const optionalRate = "`rate` is optional in the type of `limit`"

// TestPackagesOfLastRelease covers the released Node.js and Python clients. They export only what the
// manual shows, and the types that this needs, so all of it must still exist. The release's driver, a
// program written for that release, must pass the release's cases against this daemon, both with the
// released client and with the current one.
func TestPackagesOfLastRelease(t *testing.T) {
	changedExports.CheckNotes(t)
	source := release.Source(t)
	t.Parallel()
	oldNode := copyNodePackage(t, filepath.Join(source, nodeClientDir), source)
	runNodeTool(t, oldNode, "node", "node_modules/typescript/bin/tsc", "--noCheck")
	newNode := copyNodePackage(t, nodeClient(t), source)
	python := func(client string, args ...string) *exec.Cmd {
		cmd := pythonTool(t, args...)
		cmd.Dir = filepath.Join(client, pythonClientDir)
		return cmd
	}

	lister := filepath.Join(repo(t), "test/e2e/testdata/exports")
	lost := lostExports(t, nodeTool(t, oldNode, "node", lister+".mjs"), nodeTool(t, newNode, "node", lister+".mjs"))
	maps.Copy(lost, lostExports(t, python(source, lister+".py"), python(repo(t), lister+".py")))
	changedExports.Compare(t, lost)

	program := filepath.Join(source, pythonClientDir, "tests/driver.py")
	drivers := map[string]driver{
		"released Node.js": startDriver(t, nodeTool(t, oldNode, "node", "test/driver.js")),
		"current Node.js":  startDriver(t, nodeTool(t, newNode, "node", "test/driver.js")),
		"released Python":  startDriver(t, python(source, program, "sync")),
		"current Python":   startDriver(t, python(repo(t), program, "sync")),
	}
	c := newClientClusterFor(t, source, 3)
	for _, client := range []string{"released", "current"} {
		t.Run(client, func(t *testing.T) {
			c.runMiddlewareCases(t, drivers[client+" Node.js"], "express")
			c.runMiddlewareCases(t, drivers[client+" Python"], "flask")
		})
	}
	c.runClientCases(t, drivers)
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

// exportedName matches the name that a fact of a client's API is about.
var exportedName = regexp.MustCompile(`^drossel(\.|\S* )[\w.]+`)

// lostExports runs two commands that list an API, one fact per line. It returns the facts that only the
// first prints, by name.
func lostExports(t *testing.T, before, now *exec.Cmd) map[string]string {
	t.Helper()
	list := func(cmd *exec.Cmd) []string {
		cmd.Stderr = t.Output()
		out, err := cmd.Output()
		if err != nil || !strings.Contains(string(out), "Drossel.check") {
			t.Fatalf("%q does not list Drossel.check: %v\n%s", cmd.Args, err, out)
		}
		return strings.Split(string(out), "\n")
	}
	current, lost := list(now), make(map[string]string)
	for _, fact := range list(before) {
		if !slices.Contains(current, fact) {
			lost[exportedName.FindString(fact)] += "\nThis no longer holds: " + fact
		}
	}
	return lost
}
