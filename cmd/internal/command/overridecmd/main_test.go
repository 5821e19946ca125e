package overridecmd

import (
	"github.com/drossel-dev/drossel/cmd/internal/command/accesscmd"
	"github.com/drossel-dev/drossel/cmd/internal/command/checkcmd"
	"github.com/drossel-dev/drossel/cmd/internal/command/commandtest"
	"github.com/drossel-dev/drossel/cmd/internal/command/monitorcmd"
	"github.com/drossel-dev/drossel/cmd/internal/command/policycmd"
	"github.com/drossel-dev/drossel/cmd/internal/command/usagecmd"
)

// drossel has the commands that the tests of this package run.
var drossel = commandtest.With(
	Command, accesscmd.APIKey, accesscmd.Customer, checkcmd.Check, monitorcmd.Audit, monitorcmd.Why, policycmd.Command,
	usagecmd.ForgetKey, usagecmd.Reset, usagecmd.Usage,
)
