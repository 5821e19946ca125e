package clustercmd

import (
	"cmp"
	"fmt"
	"io"
	"os"

	"github.com/spf13/cobra"

	"github.com/drossel-dev/drossel/cmd/internal/atomicfile"
	"github.com/drossel-dev/drossel/cmd/internal/cli"
	"github.com/drossel-dev/drossel/cmd/internal/command/output"
	"github.com/drossel-dev/drossel/cmd/internal/server"
	"github.com/drossel-dev/drossel/node/secret"
)

// A secretStep is the subcommand for one step of a rotation.
type secretStep struct {
	name, short string
	do          func(secret.Set) (secret.Set, error)
	done        string // describes the result
	next        string // what to do when all nodes have the file
}

var secretSteps = []secretStep{
	{
		"add", "Add a new secret, which nodes accept but do not use yet (step 1)", secret.Set.Add,
		"a new secret is added", "drossel_secret_step is 1 on every node, run drossel secret use %s",
	},
	{
		"use", "Use the new secret, and still accept the old one (step 2)", secret.Set.Use,
		"the new secret is used, and the old one is still accepted",
		"drossel_secret_step is 2 on every node, run drossel secret rm %s",
	},
	{
		"rm", "Remove the old secret (step 3)", secret.Set.Remove,
		"the old secret is removed", "drossel_secret_step is 0 on every node, the old secret no longer works",
	},
}

// Secret returns the command "drossel secret".
func Secret() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "secret",
		Short: "Rotate the cluster secret without downtime",
		Long: `Rotation takes three steps, each of which edits a --secret-file. After each step, copy
the file to all nodes, in any order. They reload it within seconds, and no check is
lost. Continue when the metric drossel_secret_step shows that all nodes have it.

Repeating a step changes nothing. Counters and stored data are not affected. All nodes
must run a version that has this command.`,
		Example: `  drossel secret add secret    # nodes accept a new secret, and use the old one
  drossel secret use secret    # nodes use the new secret, and accept the old one
  drossel secret rm secret     # nodes accept only the new secret`,
	}
	for _, step := range secretSteps {
		sub := &cobra.Command{
			Use: step.name + " FILE", Short: step.short, Args: cobra.ExactArgs(1),
			Example: "  drossel secret " + step.name + " /etc/drossel/secret",
			RunE:    func(cmd *cobra.Command, args []string) error { return step.run(cmd, args[0]) },
		}
		output.AddJSONFlag(sub)
		cmd.AddCommand(sub)
	}
	cmd.AddCommand(secretAdoptCommand())
	return cmd
}

func (s secretStep) run(cmd *cobra.Command, name string) error {
	before, err := secret.Read(name)
	if err != nil {
		return cli.Unknown(err)
	}
	after, err := s.do(before)
	if err != nil {
		return fmt.Errorf("%s: %w", name, err)
	}
	if after.Step() != before.Step() {
		if err := atomicfile.Replace(name, after.Text()); err != nil {
			return cli.Unknown(fmt.Errorf("%s is unchanged: %w", name, err))
		}
	}
	next := s.next
	if s.name != "rm" {
		next = fmt.Sprintf(next, name)
	}
	result := map[string]any{"file": name, "step": after.Step(), "changed": after.Step() != before.Step()}
	return output.PrintResult(cmd, result, "%s: %s\nCopy the file to all nodes. When %s.\n", name, s.done, next)
}

func secretAdoptCommand() *cobra.Command {
	var clusterName string
	cmd := &cobra.Command{
		Use:   "adopt FILE",
		Short: "Create a first secret for a node that has data, but no secret",
		Long: `Writes a random secret, together with the key under which nodes without a secret store
their data. For a new cluster, use 32 random bytes instead.`,
		Example: "  drossel secret adopt /etc/drossel/secret",
		Args:    cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			name := args[0]
			if _, err := os.Lstat(name); err == nil {
				return fmt.Errorf("%s exists, and may have the key to stored data: name a new file", name)
			}
			err := atomicfile.Write(name, func(w io.Writer) error {
				return writeFirstSecret(w, cmp.Or(clusterName, server.DefaultClusterName))
			})
			if err != nil {
				return cli.Unknown(err)
			}
			return output.PrintResult(cmd, map[string]any{"file": name},
				"%s: created\nRestart the node with it as --secret-file, and copy it to the new nodes.\n", name)
		},
	}
	cmd.Flags().StringVar(&clusterName, "cluster-name", server.DefaultClusterName, "`NAME` of the node's cluster")
	output.AddJSONFlag(cmd)
	return cmd
}

// writeFirstSecret rotates the substitute secret of a cluster that has none, which keeps the key of its data.
func writeFirstSecret(w io.Writer, clusterName string) (err error) {
	set := secret.OfLabel(clusterName)
	for _, step := range secretSteps {
		if set, err = step.do(set); err != nil {
			return err
		}
	}
	_, err = w.Write(set.Text())
	return err
}
