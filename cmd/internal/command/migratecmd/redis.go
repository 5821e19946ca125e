package migratecmd

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/drossel-dev/drossel/cmd/internal/cli"
	"github.com/drossel-dev/drossel/cmd/internal/command/output"
	"github.com/drossel-dev/drossel/cmd/internal/redismove"
	"github.com/drossel-dev/drossel/node/strict"
	"github.com/drossel-dev/drossel/transport/resp"
)

// Redis returns the command "drossel redis".
func Redis() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "redis",
		Short: "Migrate a rate limiter from Redis",
		Long: `A service that limits rates through Redis can use Drossel without code changes. A node
with --redis-listen answers the scripts of common libraries as Redis would.`,
		Example: `  drossel redis inspect redis://cache:6379       # see what would work
  drossel serve --redis-listen 127.0.0.1:6380    # then point your library here`,
	}
	cmd.AddCommand(redisInspectCommand(), redisScriptsCommand())
	return cmd
}

// surveyTimeout bounds the inspection of all servers of a Redis.
const surveyTimeout = 30 * time.Second

func redisInspectCommand() *cobra.Command {
	var url, caFile string
	cmd := &cobra.Command{
		Use:   "inspect [URL]",
		Short: "Check whether the clients of a Redis would work with Drossel",
		Long: `Asks a running Redis which scripts and commands it has run (SCRIPT EXISTS and INFO), and
reports which would work, differ or be rejected. It reads no keys and writes nothing.

URL is HOST:PORT or redis://USER:PASSWORD@HOST:PORT, with rediss:// for TLS and
?master_set=NAME for Sentinel. All servers of a Redis Cluster are inspected.

Exit codes: 0 everything would work, 1 something would be rejected, 2 unknown.`,
		Example:     "  drossel redis inspect redis://cache:6379",
		Args:        cobra.MaximumNArgs(1),
		Annotations: map[string]string{cli.ExitIsDecision: ""},
		RunE: func(cmd *cobra.Command, args []string) error {
			report, err := inspectRedis(cmd.Context(), append(args, url)[0], caFile)
			if err != nil {
				return err
			}
			err = output.ShowText(cmd, report, fmt.Sprint(report))
			switch {
			case err == nil && report.Refuses():
				return &cli.ExitError{Code: cli.ExitNo}
			case report.Incomplete || report.IsEmpty():
				return cli.Unknown(err)
			}
			return err
		},
	}
	cmd.Flags().StringVar(&url, "redis-url", "",
		"`URL` of the Redis; set DROSSEL_REDIS_URL to keep a password off the command line")
	cmd.Flags().StringVar(&caFile, "redis-ca", "",
		"CA bundle `FILE` (PEM) used to verify the server (default: the system's CAs)")
	cmd.Flags().Bool("json", false, "print as JSON")
	return cmd
}

func inspectRedis(ctx context.Context, url, caFile string) (*redismove.Report, error) {
	if url == "" {
		return nil, errors.New("give the URL of a Redis, as in: drossel redis inspect redis://cache:6379")
	}
	if !strings.Contains(url, "://") {
		url = "redis://" + url
	}
	roots, err := cli.ReadCABundle("redis-ca", caFile)
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, surveyTimeout)
	defer cancel()
	servers, err := strict.Survey(ctx, url, roots, redismove.Hashes())
	if err != nil {
		return nil, fmt.Errorf("cannot query Redis: %w; check the address, the user and the password", err)
	}
	return redismove.Of(servers), nil
}

func redisScriptsCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:     "scripts",
		Short:   "List the libraries and versions that the Redis listener knows",
		Long:    "With --json, also shows how each script differs, or why it is rejected.",
		Example: "  drossel redis scripts --wide",
		Args:    cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			if output.WantsJSON(cmd) {
				return json.NewEncoder(cmd.OutOrStdout()).Encode(resp.Scripts())
			}
			t := output.NewTable(output.TableWriter(cmd))
			fmt.Fprintln(t, "LIBRARY\tVERSIONS\tSERVED\tSHA1")
			for _, s := range resp.Scripts() {
				served := "yes"
				if s.Refused != "" {
					served = "no"
				}
				fmt.Fprintf(t, "%s\t%s\t%s\t%s\n", s.Library, s.Versions, served, s.SHA1)
			}
			return t.Flush()
		},
	}
	output.AddWideFlag(cmd)
	cmd.Flags().Bool("json", false, "print as JSON")
	return cmd
}
