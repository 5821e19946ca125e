package e2e

import (
	"os"
	"strings"
	"testing"

	"github.com/drossel-dev/drossel/test/machine"
)

// TestEditsOfWatchedFile changes the routes of two quotas. Every node warns of the one with usage, whichever
// owns the key, and only notes the other.
func TestEditsOfWatchedFile(t *testing.T) {
	machine.Sweep(t)
	t.Parallel()
	text := `version: 1
policies:
  api: {when: {route: "/v1/*"}, key: [user], limits: [{quota: 100/month}]}
  files: {when: {route: "/files/*"}, key: [user], limits: [{quota: 100/month}]}
`
	path := file(t, "limits.yaml", text)
	nodes := command{swift: true}.cluster(t, 2, "--policy", path, "--deadline", "20s")
	edit := func(from, to string) {
		t.Helper()
		text = strings.Replace(text, from, to, 1)
		if err := os.Rename(file(t, "next.yaml", text), path); err != nil {
			t.Fatal(err)
		}
	}
	newWeb(t).check(t, nodes[0], object{"attributes": object{"route": "/v1/a", "user": "ann"}})

	edit("/files/", "/blobs/")
	for _, d := range nodes {
		d.logged(t, "a policy edit has removed or changed a limit", "files")
	}
	if r := run(t, "doctor", "--addr", nodes[1].http); strings.Contains(r.stdout, "warning: policies") {
		t.Errorf("a harmless edit is a finding:\n%s", r.stdout)
	}

	edit("  api: {", "  plan: {")
	for _, d := range nodes {
		d.logged(t, "an edit of the policies is refused", "formerly: api")
	}
	edit("  plan: {", "  plan: {formerly: api, ")
	for _, d := range nodes {
		waitFor(t, d.name+" to have the usage under the new name", func() bool {
			return strings.Contains(run(t, "check", "plan", "ann", "--cost", "0", "--json", "--addr", d.http).stdout, `"remaining":99`)
		})
	}
}
