//go:build manual

package main

import (
	"fmt"
	"os"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/cobra/doc"

	"github.com/drossel-dev/drossel/cmd/internal/cli"
)

// init implements "drossel manual DIR", which writes a man page for each command, dated
// SOURCE_DATE_EPOCH. Only the release tool builds with the tag manual.
func init() {
	if len(os.Args) != 3 || os.Args[1] != "manual" {
		return
	}
	cmd := root()
	markExamples(cmd)
	cmd.DisableAutoGenTag = true
	if err := doc.GenManTree(cmd, &doc.GenManHeader{Source: "Drossel", Manual: "Drossel"}, os.Args[2]); err != nil {
		fmt.Fprintln(os.Stderr, "drossel:", err)
		os.Exit(cli.ExitUnknown)
	}
	os.Exit(cli.ExitYes)
}

// markExamples indents the indented lines of help texts further, so that they are rendered as
// Markdown code blocks.
func markExamples(cmd *cobra.Command) {
	cmd.Long = strings.ReplaceAll(cmd.Long, "\n  ", "\n      ")
	for _, c := range cmd.Commands() {
		markExamples(c)
	}
}
