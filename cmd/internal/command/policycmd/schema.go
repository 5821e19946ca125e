package policycmd

import (
	"github.com/spf13/cobra"

	"github.com/drossel-dev/drossel/cmd/internal/command/output"
	"github.com/drossel-dev/drossel/cmd/internal/schema"
)

func policySchemaCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "schema",
		Short: "Print the JSON Schema of policy files, for editors",
		Long: `With this schema (draft 2020-12), a YAML language server completes and documents the
fields in a file that starts with:

  # yaml-language-server: $schema=drossel.json

The schema accepts every valid file and finds most errors. To find all of them, run
drossel policy validate.`,
		Example: "  drossel policy schema > drossel.json",
		Args:    cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			_, err := cmd.OutOrStdout().Write(schema.Text())
			return err
		},
	}
	output.AddJSONFlag(cmd) // the output is always JSON
	return cmd
}
