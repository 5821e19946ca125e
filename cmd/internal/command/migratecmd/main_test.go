package migratecmd

import (
	"github.com/drossel-dev/drossel/cmd/internal/command/commandtest"
)

// drossel has the commands that the tests of this package run.
var drossel = commandtest.With(Replay)
