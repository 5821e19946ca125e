package cli

import (
	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
)

// AddGroup adds commands to parent, whose help lists them under title.
func AddGroup(parent *cobra.Command, title string, commands ...*cobra.Command) {
	parent.AddGroup(&cobra.Group{ID: title, Title: title})
	for _, cmd := range commands {
		cmd.GroupID = title
		parent.AddCommand(cmd)
	}
}

// Walk calls visit for cmd and all commands below it.
func Walk(cmd *cobra.Command, visit func(*cobra.Command)) {
	visit(cmd)
	for _, c := range cmd.Commands() {
		Walk(c, visit)
	}
}

// ExitIsDecision annotates a command whose ExitNo is a decision, so invalid input must exit with
// ExitUnknown.
const ExitIsDecision = "decides"

// onCommandLine marks the flags that were set on the command line, rather than by a file or the
// environment.
const onCommandLine = "on the command line"

// MarkGiven records for [Given] which flags are set. Call it before the settings fill in the others.
func MarkGiven(cmd *cobra.Command) {
	cmd.Flags().Visit(func(f *pflag.Flag) {
		_ = cmd.Flags().SetAnnotation(f.Name, onCommandLine, nil)
	})
}

// Given reports whether the command line has set a flag.
func Given(cmd *cobra.Command, name string) bool {
	_, ok := cmd.Flags().Lookup(name).Annotations[onCommandLine]
	return ok
}
