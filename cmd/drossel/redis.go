package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/drossel-dev/drossel/cmd/internal/cli"
	"github.com/drossel-dev/drossel/cmd/internal/redismove"
	"github.com/drossel-dev/drossel/node/strict"
	"github.com/drossel-dev/drossel/transport/resp"
)

func redisCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "redis",
		Short: "Move a limiter from Redis to Drossel",
		Long: `A service that limits rates through Redis can use Drossel without a change of code.
A node with --redis-door answers the scripts of the common libraries as Redis would.

  drossel redis inspect redis://cache:6379    say what would work
  drossel serve --redis-door 127.0.0.1:6380   then give your library this address`,
	}
	cmd.AddCommand(redisInspectCommand(), redisScriptsCommand())
	return cmd
}

// surveyPatience is how long all servers of a Redis have to answer.
const surveyPatience = 30 * time.Second

func redisInspectCommand() *cobra.Command {
	var url, authorities string
	var asJSON bool
	cmd := &cobra.Command{
		Use:   "inspect [URL]",
		Short: "Say which users of a Redis could move",
		Long: `Inspect asks a running Redis which scripts and commands it has run, by SCRIPT EXISTS
and INFO. It says what would work at Drossel, what would differ, and what would be
refused. It reads no key and writes nothing.

The URL is HOST:PORT or redis://USER:PASSWORD@HOST:PORT, with rediss:// for TLS and
?master_set=NAME for sentinels. Of a cluster all servers are asked.

Exit codes: 0 all would work, 1 something would be refused, 2 could not tell.`,
		Example:     "  drossel redis inspect redis://cache:6379",
		Args:        cobra.MaximumNArgs(1),
		Annotations: map[string]string{decides: ""},
		RunE: func(cmd *cobra.Command, args []string) error {
			report, err := inspectRedis(cmd.Context(), append(args, url)[0], authorities)
			if err != nil {
				return err
			}
			if asJSON {
				err = json.NewEncoder(cmd.OutOrStdout()).Encode(report)
			} else {
				_, err = fmt.Fprint(cmd.OutOrStdout(), report)
			}
			switch {
			case err == nil && report.Refuses():
				return &cli.ExitError{Code: cli.ExitNo}
			case report.Incomplete || report.IsEmpty():
				return cli.Unknown(err)
			}
			return err
		},
	}
	cmd.Flags().StringVar(&url, "redis-url", "", "the `URL`; as DROSSEL_REDIS_URL it keeps a password off the command line")
	cmd.Flags().StringVar(&authorities, "redis-ca", "", "`FILE` with the authorities of its certificate, in PEM (default: those of the machine)")
	cmd.Flags().BoolVar(&asJSON, "json", false, "print as JSON")
	return cmd
}

func inspectRedis(ctx context.Context, url, authorities string) (*redismove.Report, error) {
	if url == "" {
		return nil, errors.New("say which Redis to ask, as in: drossel redis inspect redis://cache:6379")
	}
	if !strings.Contains(url, "://") {
		url = "redis://" + url
	}
	roots, err := cli.ReadCABundle("redis-ca", authorities)
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, surveyPatience)
	defer cancel()
	servers, err := strict.Survey(ctx, url, roots, redismove.Hashes())
	if err != nil {
		return nil, fmt.Errorf("could not ask Redis: %w; check the address, the user and the password", err)
	}
	return redismove.Of(servers), nil
}

func redisScriptsCommand() *cobra.Command {
	var asJSON bool
	cmd := &cobra.Command{
		Use:   "scripts",
		Short: "List the libraries and versions whose scripts are known",
		Long:  "Scripts lists the scripts that the Redis door knows. With --json it also says what\ndiffers, and why some are refused.",
		Args:  cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			if asJSON {
				return json.NewEncoder(cmd.OutOrStdout()).Encode(resp.Scripts())
			}
			t := newTable(tableOut(cmd))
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
	addWide(cmd)
	cmd.Flags().BoolVar(&asJSON, "json", false, "print as JSON")
	return cmd
}
