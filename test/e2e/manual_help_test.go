package e2e

import (
	"context"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/drossel-dev/drossel/test/machine"
)

// TestHelpCommands: the command after "drossel serve" in the help works as it is printed there.
func TestHelpCommands(t *testing.T) {
	machine.Heavy(t)
	t.Parallel()
	help := run(t, "--help")
	help.wants(t, 0)
	m := regexp.MustCompile(`(?m)^  drossel (serve)\s.*\n  drossel (check .*?)  `).FindStringSubmatch(help.stdout)
	if m == nil {
		t.Fatalf("no serve and check in\n%s", help.stdout)
	}
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	out, err := apart(ctx, t, binary()+" "+m[1]+` > /dev/null 2>&1 &
until curl -sf 127.0.0.1:7080/readyz > /dev/null; do sleep 0.05; done
`+binary()+" "+m[2]+`
kill $!; wait $!`).CombinedOutput()
	if err != nil || !strings.Contains(string(out), "allowed: 2 of 3 left by limit api, full in ") {
		t.Errorf("%s: %v\n%s", m[2], err, out)
	}
}
