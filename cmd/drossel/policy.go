package main

import (
	"github.com/spf13/cobra"
)

func policyCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "policy",
		Short: "Write, test and apply policies, and see what applies",
		Long: `Policies say what is limited, for whom, and by how much: a YAML file that a node is
given by --policy, or a cluster by drossel policy apply. These need no node:

  drossel policy init --for api           begin one, and tests of it
  drossel policy validate limits.yaml     say all that is wrong with it
  drossel policy explain limits.yaml --attr user=ann --attr route=/v1/things
                                          say which policies are for a request, and why
  drossel policy test limits_test.yaml    run test cases, in virtual time
  drossel policy schema > drossel.json    have an editor complete and check it
  drossel policy import envoy config.yaml > limits.yaml
                                          begin with what Envoy's service is configured with`,
	}
	addGroup(cmd, "Work with policy files (no node needed)", policyInitCommand(), policyValidateCommand(),
		policyTestCommand(), policyExplainCommand(), policyImportCommand(), policySchemaCommand())
	addGroup(cmd, "Manage the cluster's policies", policyListCommand(), policyShowCommand(), policyDiffCommand(),
		policyApplyCommand(), policyHistoryCommand(), policyRollbackCommand(), policyWithdrawCommand())
	return cmd
}
