package main

import (
	"encoding/json"
	"fmt"
	"io"

	"github.com/spf13/cobra"

	"github.com/drossel-dev/drossel/cmd/internal/settings"
)

// addFlags adds the flags of a command that queries a node and prints a table.
func addFlags(cmd *cobra.Command, addr *string, asJSON *bool) {
	addAddr(cmd, addr)
	cmd.Flags().BoolVar(asJSON, "json", false, "print as JSON")
	addWide(cmd)
}

// addAddr adds the flags of a command that calls a node.
func addAddr(cmd *cobra.Command, addr *string) {
	cmd.Flags().StringVar(addr, "addr", "127.0.0.1:7080", "`HOST:PORT` of a node's HTTP API")
	addConnection(cmd)
}

// addChangeFlags adds the flags of a command whose change a node records in its audit log.
func addChangeFlags(cmd *cobra.Command, addr *string) {
	addAddr(cmd, addr)
	addJSON(cmd)
	cmd.Flags().Lookup("reason").Hidden = false
}

// addIgnoredWide accepts --wide for a command that had it without any effect in earlier releases.
func addIgnoredWide(cmd *cobra.Command) {
	addWide(cmd)
	cmd.Flags().Lookup("wide").Hidden = true
}

// addJSON adds the flag that wantsJSON reads.
func addJSON(cmd *cobra.Command) { cmd.Flags().Bool("json", false, "print as JSON") }

// addExplicitJSON is addJSON for a command whose output is usually saved to a file. A setting that
// is meant for other commands must not change that file.
func addExplicitJSON(cmd *cobra.Command) {
	addJSON(cmd)
	settings.CommandLineOnly(cmd.Flags(), "json")
}

func wantsJSON(cmd *cobra.Command) bool {
	asJSON, _ := cmd.Flags().GetBool("json") // false if there is no such flag
	return asJSON
}

func printJSON(out io.Writer, v any) error {
	encoder := json.NewEncoder(out)
	encoder.SetEscapeHTML(false)
	return encoder.Encode(v)
}

// printResult prints v if --json is set, and the formatted text otherwise.
func printResult(cmd *cobra.Command, v any, format string, args ...any) error {
	if wantsJSON(cmd) {
		return printJSON(cmd.OutOrStdout(), v)
	}
	_, err := fmt.Fprintf(cmd.OutOrStdout(), format, args...)
	return err
}
