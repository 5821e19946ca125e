package overridecmd

import (
	"testing"

	"github.com/drossel-dev/drossel/cmd/internal/cli"
)

func TestOverrideOfAPattern(t *testing.T) {
	run := drossel.LiveNode(t, "{version: 1, policies: {mail: {key: [user], limits: [{rate: 5/h}]}}}")
	run("override set mail *@spam.example --rate 0/s", cli.ExitNo, "is no pattern", `"when"`)
	run("check mail a*b", cli.ExitYes)
	run("override set mail a*b --rate 9/h", cli.ExitYes)
}
