package accesscmd

import (
	"github.com/drossel-dev/drossel/cmd/internal/command/checkcmd"
	"github.com/drossel-dev/drossel/cmd/internal/command/commandtest"
	"github.com/drossel-dev/drossel/cmd/internal/command/monitorcmd"
)

// drossel has the commands that the tests of this package run.
var drossel = commandtest.With(Credit, APIKey, Breaker, Customer, Token, checkcmd.Check, monitorcmd.Audit)
