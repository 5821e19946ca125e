package monitorcmd

import (
	"github.com/drossel-dev/drossel/cmd/internal/command/accesscmd"
	"github.com/drossel-dev/drossel/cmd/internal/command/checkcmd"
	"github.com/drossel-dev/drossel/cmd/internal/command/commandtest"
	"github.com/drossel-dev/drossel/cmd/internal/command/policycmd"
)

// drossel has the commands that the tests of this package run.
var drossel = commandtest.With(Audit, Members, Status, Top, Why,
	accesscmd.Breaker, accesscmd.Limits, checkcmd.Check, policycmd.Command)
