package main

import (
	"cmp"
	"fmt"
	"io"
	"os"

	"github.com/spf13/cobra"

	"github.com/drossel-dev/drossel/cmd/internal/atomicfile"
	"github.com/drossel-dev/drossel/cmd/internal/cli"
	"github.com/drossel-dev/drossel/cmd/internal/server"
	"github.com/drossel-dev/drossel/node/secret"
)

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
			return printResult(cmd, map[string]any{"file": name},
				"%s: created\nRestart the node with it as --secret-file, and copy it to the new nodes.\n", name)
		},
	}
	cmd.Flags().StringVar(&clusterName, "cluster-name", server.DefaultClusterName, "`NAME` of the node's cluster")
	addJSON(cmd)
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
