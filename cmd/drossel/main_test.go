package main

import "github.com/drossel-dev/drossel/cmd/internal/command/commandtest"

// drossel is the whole program.
var drossel = commandtest.Program(root)
