package policycmd

import (
	"github.com/spf13/cobra"

	"github.com/drossel-dev/drossel/cmd/internal/cli"
)

// Command returns the command "drossel policy".
func Command() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "policy",
		Short: "Write, test and apply policies",
		Long: `Policies define what is limited, for whom, and by how much. Write them in a YAML file,
and give it to a node with drossel serve --policy, or to the whole cluster with drossel
policy apply.`,
		Example: `  drossel policy init --for api
  drossel policy test limits_test.yaml
  drossel policy apply limits.yaml --dry-run
  drossel policy apply limits.yaml`,
	}
	cli.AddGroup(cmd, "Work with policy files (no node needed)", policyInitCommand(), policyValidateCommand(),
		policyTestCommand(), policyExplainCommand(), policyImportCommand(), policySchemaCommand())
	cli.AddGroup(cmd, "Manage the cluster's policies", policyListCommand(), policyShowCommand(), policyDiffCommand(),
		policyApplyCommand(), policyHistoryCommand(), policyRollbackCommand(), policyWithdrawCommand())
	return cmd
}
