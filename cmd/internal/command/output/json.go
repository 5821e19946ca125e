package output

import (
	"encoding/json"
	"fmt"
	"io"

	"github.com/spf13/cobra"

	"github.com/drossel-dev/drossel/cmd/internal/settings"
)

// AddJSONFlag adds the flag that WantsJSON reads.
func AddJSONFlag(cmd *cobra.Command) { cmd.Flags().Bool("json", false, "print as JSON") }

// AddExplicitJSONFlag is AddJSONFlag for a command whose output is usually saved to a file. A
// setting that is meant for other commands must not change that file.
func AddExplicitJSONFlag(cmd *cobra.Command) {
	AddJSONFlag(cmd)
	settings.CommandLineOnly(cmd.Flags(), "json")
}

// WantsJSON reports whether --json is set.
func WantsJSON(cmd *cobra.Command) bool {
	asJSON, _ := cmd.Flags().GetBool("json") // false if there is no such flag
	return asJSON
}

// PrintJSON prints v as one line of JSON.
func PrintJSON(out io.Writer, v any) error {
	encoder := json.NewEncoder(out)
	encoder.SetEscapeHTML(false)
	return encoder.Encode(v)
}

// Show prints v as JSON if --json is set, and otherwise with print, whose tables obey --wide.
func Show[T any](cmd *cobra.Command, v T, print func(io.Writer, T) error) error {
	if WantsJSON(cmd) {
		return json.NewEncoder(cmd.OutOrStdout()).Encode(v)
	}
	return print(TableWriter(cmd), v)
}

// ShowText is like Show for a text that is complete.
func ShowText(cmd *cobra.Command, v any, text string) error {
	return Show(cmd, v, func(out io.Writer, _ any) error {
		_, err := io.WriteString(out, text)
		return err
	})
}

// PrintResult prints v if --json is set, and the formatted text otherwise.
func PrintResult(cmd *cobra.Command, v any, format string, args ...any) error {
	if WantsJSON(cmd) {
		return PrintJSON(cmd.OutOrStdout(), v)
	}
	_, err := fmt.Fprintf(cmd.OutOrStdout(), format, args...)
	return err
}
