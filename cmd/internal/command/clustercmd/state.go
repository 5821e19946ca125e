package clustercmd

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"os"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/drossel-dev/drossel/cmd/internal/atomicfile"
	"github.com/drossel-dev/drossel/cmd/internal/cli"
	"github.com/drossel-dev/drossel/cmd/internal/command/output"
	"github.com/drossel-dev/drossel/cmd/internal/english"
	"github.com/drossel-dev/drossel/node/store"
)

// State returns the command "drossel state".
func State() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "state",
		Short: "Back up, restore and verify a cluster's state",
		Long: `Use backup to save a running cluster to one file, and import to restore it into the data
directories (--data-dir) of a new one, with the same --secret-file and --partitions.

Use export for the directory of a stopped node. Export every node: each override and
counter is on only two nodes. An export lists what it omits.`,
		Example: `  drossel state backup cluster.backup
  drossel state verify cluster.backup
  drossel state import cluster.backup /var/lib/drossel`,
	}
	cmd.AddCommand(stateBackupCommand(), stateVerifyCommand(), stateExportCommand(), stateImportCommand())
	return cmd
}

func stateVerifyCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "verify PATH",
		Short: "Check a data directory or a backup for damage",
		Long: `Reads a stopped node's directory, a backup or an export, and shows its contents.
Use - for standard input.

Exit codes: 0 intact, 1 damaged, 2 unreadable.`,
		Example: "  drossel state verify /var/lib/drossel",
		Args:    cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			sum, err := verifyState(args[0], cmd.InOrStdin())
			if err != nil {
				return cli.Unknown(err)
			}
			err = output.ShowText(cmd, sum, formatSummary(sum))
			if err == nil && len(sum.Damage) > 0 {
				err = &cli.ExitError{Code: cli.ExitNo, Err: errors.New("damaged: " + strings.Join(sum.Damage, "; "))}
			}
			return err
		},
	}
	cmd.Flags().Bool("json", false, "print as JSON")
	return cmd
}

// formatSummary describes the contents of a data directory or an export.
func formatSummary(s store.Summary) string {
	var b strings.Builder
	if s.Name != "" {
		fmt.Fprintf(&b, "node      %s, in a cluster of %s\n", s.Name, strings.Join(s.Members, ", "))
	}
	if len(s.Awaited) > 0 {
		fmt.Fprintf(&b, "awaits    the data of %s\n", strings.Join(s.Awaited, ", "))
	}
	fmt.Fprintf(&b, "cluster   version %d\n", s.ClusterVersion)
	fmt.Fprintf(&b, "policies  %s\noverrides for %s\n",
		english.Count(s.Editions, "revision", "revisions"), english.Count(s.Limits, "key", "keys"))
	if s.Balances > 0 {
		fmt.Fprintf(&b, "balances  of %s\n", english.Count(s.Balances, "key", "keys"))
	}
	if s.APIKeys > 0 {
		fmt.Fprintf(&b, "API keys  %s\n", english.Count(s.APIKeys, "key", "keys"))
	}
	if s.Customers > 0 {
		fmt.Fprintf(&b, "customers %s\n", english.Count(s.Customers, "record", "records"))
	}
	if s.Backup != nil {
		b.WriteString(formatBackup(s.Backup))
	} else if s.Batches == 0 {
		b.WriteString("durable   nothing\n")
	} else {
		fmt.Fprintf(&b, "durable   %s of %s, the latest from %s\n", english.Count(s.Batches, "batch", "batches"),
			english.Count(s.Partitions, "partition", "partitions"), s.Newest.UTC().Format(time.RFC3339))
	}
	if len(s.OpenBreakers) > 0 {
		fmt.Fprintf(&b, "breakers  open for %s\n", strings.Join(s.OpenBreakers, ", "))
	}
	if s.Blocks > 0 {
		fmt.Fprintf(&b, "blocks    of %s\n", english.Count(s.Blocks, "network", "networks"))
	}
	for _, what := range s.Omitted {
		fmt.Fprintf(&b, "omitted   %s\n", what)
	}
	return b.String()
}

// warnOfMissingNodes warns if a complete backup also needs the exports of other nodes.
func warnOfMissingNodes(cmd *cobra.Command, advice string, exports ...store.Summary) {
	if missing := store.MissingNodes(exports...); len(missing) > 0 {
		fmt.Fprintf(cmd.ErrOrStderr(),
			"warning: overrides, API keys, top-ups and counts that only the nodes %q have are missing: %s\n",
			missing, advice)
	}
}

func stateExportCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:     "export DIR FILE",
		Short:   "Export a data directory to one file",
		Long:    "The node must be stopped. Use - as FILE for standard output.",
		Example: "  drossel state export /var/lib/drossel n1.backup",
		Args:    cobra.ExactArgs(2),
		RunE: func(cmd *cobra.Command, args []string) error {
			var sum store.Summary
			err := writeOutput(cmd, args[1], func(w io.Writer) (err error) {
				sum, err = store.Export(args[0], w)
				return err
			})
			if err != nil {
				return cli.Unknown(err)
			}
			err = output.PrintResult(cmd, sum, "%s", formatSummary(sum))
			warnOfMissingNodes(cmd, "export those too", sum)
			return err
		},
	}
	output.AddJSONFlag(cmd)
	return cmd
}

func stateImportCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:     "import FILE... DIR",
		Short:   "Merge a backup or exports into a data directory, which may be new",
		Long:    "Use - as FILE for standard input. If root imports, the files get the owner of DIR.",
		Example: "  drossel state import n1.backup n2.backup n3.backup /var/lib/drossel",
		Args:    cobra.MinimumNArgs(2),
		RunE: func(cmd *cobra.Command, args []string) error {
			dir, log := args[len(args)-1], slog.New(slog.NewTextHandler(cmd.ErrOrStderr(), nil))
			if dir == "-" {
				return errors.New("the last argument is the data directory: use drossel state import - DIR")
			}
			var imported []store.Summary
			for _, name := range args[:len(args)-1] {
				f, err := openStateFile(name, cmd.InOrStdin())
				if err != nil {
					return cli.Unknown(err)
				}
				sum, err := store.Import(f, dir, log)
				f.Close()
				if err != nil {
					return cli.Unknown(fmt.Errorf("%s: %w", name, err))
				}
				result := struct {
					File string `json:"file"`
					store.Summary
				}{name, sum}
				if err := output.PrintResult(cmd, result, "%s\n%s", name, formatSummary(sum)); err != nil {
					return err
				}
				imported = append(imported, sum)
			}
			warnOfMissingNodes(cmd, "import their exports too, here or at other nodes of the cluster", imported...)
			return nil
		},
	}
	output.AddJSONFlag(cmd)
	return cmd
}

// openStateFile opens a backup or an export. The name - stands for stdin.
func openStateFile(name string, stdin io.Reader) (io.ReadCloser, error) {
	if name != "-" {
		return os.Open(name)
	}
	in := bufio.NewReader(stdin)
	if _, err := in.Peek(1); err == io.EOF {
		return nil, errors.New("standard input is empty: redirect the file to it, and pass -i to kubectl or docker")
	}
	return io.NopCloser(in), nil
}

// writeOutput replaces the named file atomically. For the name -, it writes to standard output, and sends the
// command's further output to standard error.
func writeOutput(cmd *cobra.Command, name string, write func(io.Writer) error) error {
	if name != "-" {
		return atomicfile.Write(name, write)
	}
	defer cmd.SetOut(cmd.ErrOrStderr())
	return write(cmd.OutOrStdout())
}
