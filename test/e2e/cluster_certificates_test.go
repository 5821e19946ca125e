package e2e

import (
	"fmt"
	"math"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/drossel-dev/drossel/test/authority"
	"github.com/drossel-dev/drossel/test/machine"
)

// TestCertificatesAreReplaced replaces the authority of three daemons step by step, lets all certificates expire and renews them, under load. No check
// notices. In the end a daemon is replaced by one that starts with the new files.
func TestCertificatesAreReplaced(t *testing.T) {
	machine.Heavy(t)
	t.Parallel()
	begun := time.Now()
	before, after := authority.New(t, "before"), authority.New(t, "after")
	dir := t.TempDir()
	path := func(name string) string { return filepath.Join(dir, name) }
	r := &roster{args: append([]string{
		"--policy", file(t, "limits.yaml", policies), "--secret-file", file(t, "secret", "0123456789abcdef"), "--peer-tls", "required",
		"--peer-cert", path("tls.crt"), "--peer-key", path("tls.key"), "--peer-ca", path("ca.crt"),
	}, patient...)}
	client := newWeb(t)
	replace := func(by *authority.Authority, ends time.Duration, accepted ...*authority.Authority) {
		t.Helper()
		end := time.Now().Add(ends)
		cert, key := by.Issue(t, end)
		var roots []byte
		for _, a := range accepted {
			roots = append(roots, a.PEM...)
		}
		for name, text := range map[string][]byte{"tls.crt": cert, "tls.key": key, "ca.crt": roots} {
			if err := os.WriteFile(path(name), text, 0o600); err != nil {
				t.Fatal(err)
			}
		}
		for _, d := range r.now {
			waitFor(t, d.name+" to read its certificate again", func() bool {
				return math.Abs(client.metrics(t, d)["drossel_peer_certificate_expiry_timestamp_seconds"]-float64(end.Unix())) < 2
			})
		}
	}
	replace(before, 10*time.Hour, before)
	r.now = command{swift: true}.cluster(t, 3, r.args...)
	r.begin(t, 60)
	for i, do := range []func(){
		func() { replace(before, 11*time.Hour, before, after) },
		func() { replace(after, 12*time.Hour, before, after) },
		func() { replace(after, 13*time.Hour, after) },
		func() { replace(after, -time.Hour, after); r.load.more(t, 300) },
		func() { replace(after, 14*time.Hour, after) },
		func() { r.join(t, r.leave(t)) },
	} {
		r.step(t, fmt.Sprint("step ", i+1), do)
	}
	agreed(t, r.now...)
	r.exact(t, begun)
}
