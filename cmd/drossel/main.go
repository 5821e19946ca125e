// Command drossel runs a node of a Drossel cluster, and is the client that queries and manages
// one. Run "drossel --help" for its commands, or see docs/reference/cli.md.
package main

import (
	"context"
	"os"
	"os/signal"
	"syscall"

	"github.com/spf13/cobra"
	"golang.org/x/term"

	"github.com/drossel-dev/drossel/cmd/internal/cli"
	"github.com/drossel-dev/drossel/cmd/internal/command"
	"github.com/drossel-dev/drossel/cmd/internal/command/accesscmd"
	"github.com/drossel-dev/drossel/cmd/internal/command/checkcmd"
	"github.com/drossel-dev/drossel/cmd/internal/command/clustercmd"
	"github.com/drossel-dev/drossel/cmd/internal/command/migratecmd"
	"github.com/drossel-dev/drossel/cmd/internal/command/monitorcmd"
	"github.com/drossel-dev/drossel/cmd/internal/command/output"
	"github.com/drossel-dev/drossel/cmd/internal/command/overridecmd"
	"github.com/drossel-dev/drossel/cmd/internal/command/policycmd"
	"github.com/drossel-dev/drossel/cmd/internal/command/usagecmd"
	"github.com/drossel-dev/drossel/cmd/internal/command/versions"
)

func main() {
	// The first signal starts a graceful shutdown, and the second kills the process.
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	context.AfterFunc(ctx, stop)
	addBallast()
	cmd := escapeOutput(root())
	cmd.SetIn(cli.Interruptible(ctx, os.Stdin))
	os.Exit(command.Execute(ctx, cmd))
}

func root() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "drossel",
		Short: "Rate-limit a fleet of services without a central store",
		Long: `Drossel's nodes discover each other by gossip and partition the keys among themselves. A
check is decided on the node that receives it, or one hop away. If a node fails, a
replica takes over its keys.

Flags can also be set in a YAML file (--config or DROSSEL_CONFIG) under the same name,
and in the environment: --data-dir is DROSSEL_DATA_DIR. The command line overrides the
environment, which overrides the file.

Exit codes: 0 for success, 1 for denied, unhealthy or invalid input, and 2 if there is
no answer. The commands check, reserve, settle and cancel exit with 2 on invalid input.

The manual is cmd/drossel/docs/README.md, in the source, in the release archive, and
below /usr/share/doc/drossel.`,
		Example: `  drossel demo                           # watch three nodes survive a crash
  drossel serve                          # run a single node on loopback
  drossel check api ann --limit 3/min    # check a request against a limit in code
  drossel policy init --for api          # create a policy file`,
		Version: versions.Line(),
	}
	cmd.SetVersionTemplate("{{.Version}}\n")
	addCommands(cmd)
	command.Prepare(cmd)
	return cmd
}

// addCommands adds all commands to root, in the groups and the order of its help.
func addCommands(root *cobra.Command) {
	cli.AddGroup(root, "Get started", demoCommand(), serveCommand(), monitorcmd.Status())
	cli.AddGroup(root, "Limit requests", checkcmd.Check(), checkcmd.Reserve(), checkcmd.Settle(), checkcmd.Cancel())
	cli.AddGroup(root, "Configure limits and access", policycmd.Command(), overridecmd.Command(), accesscmd.Limits(),
		accesscmd.Breaker(), accesscmd.Block(), accesscmd.Customer(), accesscmd.APIKey(), accesscmd.Credit(),
		accesscmd.Token())
	cli.AddGroup(root, "Monitor and troubleshoot", monitorcmd.Top(), monitorcmd.Why(), usagecmd.Usage(),
		usagecmd.Reset(), monitorcmd.Doctor(), monitorcmd.Audit(), monitorcmd.Leases(), usagecmd.Meter())
	cli.AddGroup(root, "Manage the cluster", monitorcmd.Members(), monitorcmd.Ring(), clustercmd.Upgrade(),
		clustercmd.Secret(), clustercmd.State(), usagecmd.ForgetKey())
	cli.AddGroup(root, "Evaluate and migrate", migratecmd.Replay(), migratecmd.Redis(), migratecmd.Differences())
	cli.AddGroup(root, "Other commands", versionCommand())
	root.SetCompletionCommandGroupID("Other commands")
}

// escapeOutput makes cmd escape control characters on stderr, and on stdout if that is a terminal.
// Output to a file or a pipe is unchanged.
func escapeOutput(cmd *cobra.Command) *cobra.Command {
	cmd.SetErr(output.EscapeWriter{Writer: os.Stderr})
	if term.IsTerminal(int(os.Stdout.Fd())) {
		cmd.SetOut(output.EscapeWriter{Writer: os.Stdout})
	}
	return cmd
}
