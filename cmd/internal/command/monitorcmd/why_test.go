package monitorcmd

import (
	"strings"
	"testing"

	"github.com/drossel-dev/drossel/cmd/internal/cli"
	"github.com/drossel-dev/drossel/cmd/internal/command/commandtest"
)

func TestWhySuggestsLatest(t *testing.T) {
	run := drossel.LiveNode(t, commandtest.PoliciesWithRate("1/h"))
	run("why acme", cli.ExitNo, "--latest")
	run("why customer", cli.ExitNo, "--latest")
	if s := run("why --latest acme", cli.ExitNo); strings.Contains(s.Stderr, "add --latest") {
		t.Errorf("%+v", s)
	}
}
