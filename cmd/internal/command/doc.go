// Package command gives all commands of drossel the behaviour that they share: flag values from the
// environment and the settings file, help, aliases, errors for invalid arguments, and exit codes.
//
// It does not define any command. The packages below it whose names end in "cmd" do, with the help
// of remote, output and bulk, and cmd/drossel assembles them.
package command
