package policycmd

import (
	"github.com/drossel-dev/drossel/cmd/internal/command/checkcmd"
	"github.com/drossel-dev/drossel/cmd/internal/command/commandtest"
	"github.com/drossel-dev/drossel/cmd/internal/command/overridecmd"
)

// drossel has the commands that the tests of this package run.
var drossel = commandtest.With(Command, checkcmd.Check, overridecmd.Command)
