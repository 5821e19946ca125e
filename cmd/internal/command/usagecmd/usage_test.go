package usagecmd

import (
	"regexp"
	"testing"

	"github.com/drossel-dev/drossel/cmd/internal/cli"
	"github.com/drossel-dev/drossel/cmd/internal/command/commandtest"
)

func TestBucketThatTakesCenturies(t *testing.T) {
	run := drossel.LiveNode(t, commandtest.PoliciesWithRate("1/3650d, burst: 1000"))
	run("check api ann --cost 1000", cli.ExitYes, "full in more than 292 years")
	run("check api ann --cost 900", cli.ExitNo, "retry after more than 292 years")
	for _, line := range []string{"why --latest ann", "usage api ann", "top --once"} {
		if s := run(line, cli.ExitYes); regexp.MustCompile(`\s-\d`).MatchString(s.Stdout) {
			t.Errorf("%s has a negative number:\n%s", line, s.Stdout)
		}
	}
}
