package e2e

import (
	"fmt"
	"testing"
	"time"

	"github.com/drossel-dev/drossel/test/release"
)

// TestUpdateToTLS rolls a cluster of the first release, which has no TLS between nodes, to this
// version with the same flags, and then once more with TLS required. Clients see no error, and no
// limit is exceeded. TestUpgradeAndBack covers the releases that have TLS.
func TestUpdateToTLS(t *testing.T) {
	notShort(t)
	t.Parallel()
	program := released(t, release.First)
	begun := time.Now()
	secret := file(t, "secret", "a secret\nof \x00 any bytes\n\n")
	r := &roster{args: append([]string{"--policy", file(t, "limits.yaml", policies), "--secret-file", secret}, patient...)}
	r.now = command{program: program}.cluster(t, 3, r.args...)
	old := r.now
	r.begin(t, 60)
	for _, mode := range []string{"auto", "required"} {
		if mode != "auto" {
			r.args = append(r.args, "--peer-tls", mode)
		}
		for range 3 {
			r.step(t, fmt.Sprintf("replace %s, %s", r.now[0].name, mode), func() { r.join(t, r.leave(t)) })
		}
		agreed(t, r.now...)
		client := newWeb(t)
		for _, d := range r.now {
			waitFor(t, d.name+" to use TLS with all others", func() bool { return client.metrics(t, d)["drossel_links_encrypted"] == 2 })
		}
	}
	r.exact(t, begun)
	for _, d := range append(old, r.now...) {
		for _, text := range []string{"refused", "level=ERROR"} {
			if line := d.line(text); line != "" {
				t.Errorf("%s: %s", d.name, line)
			}
		}
	}
}
