package e2e

import (
	"strings"
	"testing"

	"github.com/drossel-dev/drossel/test/machine"
)

func TestUsageShowsShadowLimits(t *testing.T) {
	machine.Heavy(t)
	t.Parallel()
	d := start(t, "--policy", file(t, "limits.yaml", `
version: 1
policies:
  trial: {key: [tenant], shadow: true, limits: [{name: next, rate: 3/d}]}
  mixed: {key: [tenant], limits: [{name: current, rate: 9/d}, {name: next, rate: 3/d, shadow: true}]}
`))
	for range 5 {
		request(t, "127.0.0.1", "POST", "http://"+d.http+"/v1/check", `{"attributes": {"tenant": "acme"}}`, nil)
	}
	for _, c := range [][2]string{
		{"usage trial acme", "next (shadow) requests 3 3"},
		{"usage mixed acme", "next (shadow) requests 3 3"},
		{"usage mixed acme", "current requests 5 9"},
		{"usage trial acme --json", `"limits":[],"shadow_limits":[{"name":"next"`},
		{"customer get acme", "next (shadow) requests 3 3"},
	} {
		out := run(t, append(strings.Fields(c[0]), "--addr", d.http)...).stdout
		if !strings.Contains(strings.Join(strings.Fields(out), " "), c[1]) || strings.Contains(out, "unlimited") {
			t.Errorf("%s: want %q in\n%s", c[0], c[1], out)
		}
	}
}
