package migratecmd

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"golang.org/x/term"

	"github.com/drossel-dev/drossel/bucket"
	"github.com/drossel-dev/drossel/bucket/policy"
	"github.com/drossel-dev/drossel/cmd/internal/cli"
	"github.com/drossel-dev/drossel/cmd/internal/command/output"
	"github.com/drossel-dev/drossel/cmd/internal/replay"
	"github.com/drossel-dev/drossel/cmd/internal/weblog"
	"github.com/drossel-dev/drossel/transport/headers"
)

// replayFlags holds the flags of drossel replay.
type replayFlags struct {
	rate, burst, policyFile, use string
	format, client               string
	key, trustedNetworks         []string
	nodes, top                   int
	asJSON                       bool
	page                         replayPageFlags
}

// Replay returns the command "drossel replay".
func Replay() *cobra.Command {
	f := replayFlags{}
	cmd := &cobra.Command{
		Use:   "replay FILE...",
		Short: "Replay access logs against limits, and see who would be denied",
		Long: `Reads logs of web servers, proxies and load balancers, and replays them in time order
through an in-process cluster that uses the log's time as its clock. Nothing is sent
anywhere. Every check is decided exactly, without leases or sampling. Entries may be out
of order by up to 65,536 requests, and memory use does not grow with the log.

Files may be plain, gzip or zstd; - reads stdin. These formats are detected line by
line, also behind the prefixes of docker, kubectl, journalctl and syslog:

  ` + strings.Join(weblog.FormatTitles(), "\n  ") + `

For any other, pass the nginx or Apache format string as --format. Lines that cannot be
parsed are counted, and the first five are shown.

Keys can use these attributes: ` + strings.Join(weblog.AttributeNames(), ", ") + `.`,
		Example: `  drossel replay access.log* --rate 100/h --burst 20
  drossel replay access.log --policy limits.yaml --html report.html
  docker compose logs web | drossel replay - --rate 10/min --key user
  drossel replay app.log --format '$remote_addr [$time_iso8601] "$request" $status'`,
		Args: cobra.MinimumNArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error { return f.run(cmd, args) },
	}
	flags := cmd.Flags()
	flags.StringVar(&f.rate, "rate", "10/min", "`RATE` of the limit, such as 100/h")
	flags.StringVar(&f.burst, "burst", "", "burst `COUNT` of the limit (default: the count of the rate)")
	flags.StringSliceVar(&f.key, "key", []string{"ip"},
		"`ATTRIBUTES` that form the key, or that group the denials if several policies apply")
	flags.StringVar(&f.policyFile, "policy", "", "policy `FILE` to use instead of --rate and --burst")
	flags.StringVar(&f.use, "use", "", "replay only the policy with this `NAME` from --policy")
	flags.StringVar(&f.format, "format", "auto",
		"`NAME` of the log's format, or its format string: "+strings.Join(weblog.FormatNames(), ", "))
	flags.StringVar(&f.client, "client", "auto",
		"`SOURCE` of the client address if the log has X-Forwarded-For: peer, forwarded, or auto (forwarded if "+
			"the peer is in --trusted-networks)")
	flags.StringSliceVar(&f.trustedNetworks, "trusted-networks", nil,
		"`NETWORKS` of your proxies and your CDN, such as private,198.51.100.0/24 (default: private networks)")
	flags.IntVar(&f.nodes, "nodes", 3,
		"`NUMBER` of nodes, which does not affect the result; one is used if several policies or shadow limits "+
			"apply")
	flags.IntVar(&f.top, "top", 10, "`NUMBER` of denied keys to list")
	flags.BoolVar(&f.asJSON, "json", false, "print the result as JSON")
	f.page.register(cmd)
	cli.Complete(cmd, "key", weblog.AttributeNames()...)
	cli.Complete(cmd, "format", weblog.FormatNames()...)
	cli.Complete(cmd, "client", string(weblog.Auto), string(weblog.Peer), string(weblog.Forwarded))
	return cmd
}

// policies returns the policies to replay with. opt.Policy names the one that applies, or is empty
// if all matching policies do.
func (f *replayFlags) policies(cmd *cobra.Command) (set *policy.Set, opt replay.Options, err error) {
	rate := cli.Given(cmd, "rate") || cli.Given(cmd, "burst")
	switch {
	case rate && cli.Given(cmd, "policy"):
		return nil, opt, errors.New("--policy conflicts with --rate and --burst: give one of them")
	case rate || f.policyFile == "" || cli.Given(cmd, "key") && !cli.Given(cmd, "policy"):
		// The command line takes precedence over a --policy from a file or the environment.
		if f.use != "" && cli.Given(cmd, "use") {
			return nil, opt, errors.New("--use requires --policy")
		}
		l, err := policy.ParseRate(f.rate)
		if err != nil {
			return nil, opt, fmt.Errorf("--rate: %w", err)
		}
		set, err = f.oneLimit(l, f.key, nil)
		return set, replay.Options{Policy: "replay", Key: f.key}, err
	}
	if set, err = cli.ReadPolicies(f.policyFile); err != nil {
		return nil, opt, err
	}
	use := f.use
	if use == "" && set.Len() == 1 && !cli.Given(cmd, "key") {
		use = set.Names()[0]
	}
	if use == "" { // use all matching policies, and group denials by --key
		return set, replay.Options{Key: f.key}, nil
	}
	if cli.Given(cmd, "key") {
		return nil, opt, errors.New("--key conflicts with --use, which groups denials by the policy's key: omit it")
	}
	p, err := set.Policy(use)
	if err != nil {
		return nil, opt, err
	}
	return set, replay.Options{Policy: use, Key: p.Key}, nil
}

// oneLimit returns a set with one policy, "replay", that has the limit l. --burst overrides its
// burst.
func (f *replayFlags) oneLimit(
	l bucket.Limit, key []string, attributes map[string]policy.Attribute,
) (set *policy.Set, err error) {
	if f.burst != "" {
		if l.Burst, err = policy.ParseCount(f.burst); err != nil {
			return nil, fmt.Errorf("--burst: %w", err)
		}
	}
	p := policy.Policy{Name: "replay", Key: key, Limits: []policy.Limit{{Name: "replay", Limit: l}}}
	return policy.Definition{Attributes: attributes, Policies: []policy.Policy{p}}.Set()
}

func (f *replayFlags) run(cmd *cobra.Command, files []string) error {
	if f.top < 1 {
		return fmt.Errorf("--top is %d, want 1 or more", f.top)
	}
	set, opt, err := f.policies(cmd)
	if err != nil {
		return err
	}
	variants, err := f.preparePage(cmd, files, set, opt)
	if err != nil {
		return err
	}
	log, err := f.open(cmd, files)
	if err != nil {
		return err
	}
	defer func() { log.Close() }()
	if set.APIKeys() != nil || set.CustomerAttribute() != "" {
		fmt.Fprintln(cmd.ErrOrStderr(), "drossel: note: a replay has no API keys or customer records, "+
			"so each request counts for the user in the log, without a tenant or tier")
	}
	opt.Top = f.top
	opt.Nodes = replay.ExactNodes(f.nodes, set, opt.Policy)
	opt.Attributes = set.Definition().Attributes
	report, err := replayLog(cmd.Context(), log, set, opt)
	if errors.Is(err, weblog.ErrOrder) {
		arranged, failed := log.Arranged()
		if failed != nil {
			return cli.Unknown(failed)
		}
		log = arranged
		report, err = replayLog(cmd.Context(), log, set, opt)
	}
	if report == nil {
		return err
	}
	if err == nil {
		err = checkSkipped(cmd.ErrOrStderr(), report.Log)
	}
	if err != nil {
		err = cli.Unknown(err)
	}
	if f.page.file != "-" {
		err = f.print(cmd, report, err)
	}
	if f.page.file == "" {
		return err
	}
	if err == nil {
		err = f.page.write(cmd, log, report, variants, opt)
	}
	if err != nil {
		return cli.Unknown(fmt.Errorf("no HTML report was written: %w", err))
	}
	return nil
}

// print prints the report of a replay that has ended with err.
func (f *replayFlags) print(cmd *cobra.Command, report *replay.Report, err error) error {
	if f.asJSON {
		return errors.Join(err, report.WriteJSON(cmd.OutOrStdout()))
	}
	if report.Requests+report.NoKey+report.Refused == 0 && err != nil { // the report would be empty
		return err
	}
	return errors.Join(err, report.WriteText(cmd.OutOrStdout(), terminalWidth()))
}

// replayLog replays a log in a new in-process cluster, and shows the progress on stderr.
func replayLog(ctx context.Context, log *weblog.Log, set *policy.Set, opt replay.Options) (*replay.Report, error) {
	cluster, err := replay.NewCluster(ctx, opt.Nodes, set)
	if err != nil {
		return nil, err
	}
	defer cluster.Close()
	progress := output.NewProgress(os.Stderr)
	defer progress.End()
	opt.Progress = func(done int64, at time.Time) {
		progress.Show("replayed %d requests, up to %s UTC", done, at.Format(time.DateTime))
	}
	return replay.Run(ctx, log, cluster, opt)
}

func (f *replayFlags) open(cmd *cobra.Command, files []string) (*weblog.Log, error) {
	trusted, err := headers.ParseNetworks(f.trustedNetworks)
	if err != nil {
		return nil, fmt.Errorf("--trusted-networks: %w", err)
	}
	log, err := weblog.Open(files, cmd.InOrStdin(), weblog.Options{
		Format: f.format, Client: weblog.Client(f.client), TrustedNetworks: trusted,
	})
	switch {
	case errors.Is(err, weblog.ErrFormat):
		return nil, fmt.Errorf("--format: %w", err)
	case errors.Is(err, weblog.ErrClient):
		return nil, fmt.Errorf("--client %s: %w", f.client, err)
	case err != nil:
		return nil, cli.Unknown(err)
	}
	return log, nil
}

// warnSkippedOneIn is the threshold for a warning: more than one in this many lines of a file cannot
// be parsed.
const warnSkippedOneIn = 5

// checkSkipped returns an error if no line of the log could be parsed. Otherwise it writes a
// warning to w for each file with many unparsable lines.
func checkSkipped(w io.Writer, log weblog.Summary) error {
	const help = "Set --format to the name of the log's format, or to its nginx or Apache format string"
	if log.Entries == 0 && log.Skipped > 0 {
		first := log.Bad[0]
		return fmt.Errorf("no line was understood as a request (lines: %d). The first, %s: %s\n  %s\n"+
			"Formats that are recognised:\n  %s\n%s",
			log.Skipped, weblog.Place(first.File, first.Number), first.Why, first.Excerpt,
			strings.Join(weblog.FormatTitles(), "\n  "), help)
	}
	for _, f := range log.Files {
		if f.Skipped > (f.Entries+f.Skipped)/warnSkippedOneIn {
			fmt.Fprintf(w, "drossel: warning: %d of %d lines of %s were not understood. %s\n",
				f.Skipped, f.Entries+f.Skipped, weblog.Printable(f.Name, 200), help)
		}
	}
	return nil
}

// terminalWidth returns the width of the terminal on stdout, or 0 if there is none.
func terminalWidth() int {
	w, _, err := term.GetSize(int(os.Stdout.Fd()))
	if err != nil {
		return 0
	}
	return w
}
