package checkcmd

import (
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/spf13/cobra"

	"github.com/drossel-dev/drossel/bucket/policy"
	"github.com/drossel-dev/drossel/cmd/internal/cli"
	"github.com/drossel-dev/drossel/cmd/internal/command/output"
	"github.com/drossel-dev/drossel/cmd/internal/command/remote"
	"github.com/drossel-dev/drossel/cmd/internal/settings"
	"github.com/drossel-dev/drossel/transport/web"
)

// Check returns the command "drossel check".
func Check() *cobra.Command {
	var addr, limit, burst, requestID string
	var cost int64
	var costs, attrs []string
	var wait time.Duration
	cmd := &cobra.Command{
		Use:   "check [POLICY [KEY]]",
		Short: "Check a request against its limits",
		Long: `Consumes tokens from a key's limits, and prints whether the request is allowed. KEY is
for policies with one key attribute; otherwise use --attr.

Exit codes: 0 allowed, 1 denied, 2 no decision, because no node answered or the request
is invalid, such as for an unknown policy.`,
		Example: `  drossel check api ann                                  # consume one token
  drossel check api ann --cost 0                         # list all limits, and consume nothing
  drossel check api ann --wait                           # queue, if the policy has max_wait
  drossel check --attr user=ann --attr route=/v1/chat    # use all matching policies
  drossel check jobs nightly --limit 10/min --burst 5    # check a limit in code
  drossel check llm acme --costs input_tokens=800,output_tokens=90`,
		Args:        cobra.MaximumNArgs(2),
		Annotations: map[string]string{cli.ExitIsDecision: ""},
		RunE: func(cmd *cobra.Command, args []string) error {
			req := web.Check{Cost: &cost, RequestID: requestID}
			switch {
			case len(args) > 0:
				req.Policy = args[0]
			case len(attrs) == 0:
				return errors.New("name a POLICY, or give --attr NAME=VALUE to use all matching policies")
			}
			if err := describe(&req, args[min(len(args), 1):], attrs, "costs", costs, limit, burst); err != nil {
				return err
			}
			if req.Costs != nil && !cli.Given(cmd, "cost") {
				req.Cost = nil
			}
			var d decision
			if err := askWaiting(cmd.Context(), remote.Client{Addr: addr}, wait, "/v1/check", &req, &req, &d); err != nil {
				return withFlagNames(err)
			}
			if err := d.print(cmd.OutOrStdout(), output.WantsJSON(cmd)); err != nil {
				return err
			}
			if len(d.Limits) > 0 && !output.WantsJSON(cmd) {
				if err := printLimits(cmd.OutOrStdout(), d.Limits); err != nil {
					return err
				}
			}
			if d.Allowed && !output.WantsJSON(cmd) && cost != 0 && tookNone(d.Unit, req.Costs) {
				how := d.Unit
				if how == policy.Price { // a price is computed from other units
					how = "output_tokens"
				}
				fmt.Fprintf(cmd.ErrOrStderr(),
					"drossel: warning: limit %s counts %s, but this check consumed none: add --costs %s=COUNT\n",
					d.LimitName, d.Unit, how)
			}
			if !d.Allowed {
				return &cli.ExitError{Code: cli.ExitNo}
			}
			if wait > 0 && cost != 0 {
				return d.awaitPacer(cmd.Context())
			}
			return nil
		},
	}
	flags := cmd.Flags()
	remote.AddAddrFlags(cmd, &addr)
	addWait(cmd, &wait)
	flags.Int64Var(&cost, "cost", 1, "`COUNT` of tokens to consume from limits that count requests; 0 only peeks")
	flags.StringSliceVar(&costs, "costs", nil, "costs for limits that count other units, as `UNIT=COUNT,...`")
	flags.StringArrayVar(&attrs, "attr", nil, "request attribute, as `NAME=VALUE`; may be repeated")
	flags.StringVar(&limit, "limit", "", "`RATE` of a limit in code, such as 10/min; a policy of that name replaces it")
	flags.StringVar(&burst, "burst", "", "burst `COUNT` for --limit (default: the count of the rate)")
	flags.StringVar(&requestID, "request-id", "", "idempotency `KEY`: repeated checks with it are charged once")
	flags.Bool("json", false, "print the decision as JSON")
	settings.CommandLineOnly(flags, "request-id")
	return cmd
}

// tookNone reports whether costs consume nothing from a limit that counts unit.
func tookNone(unit string, costs map[string]int64) bool {
	switch unit {
	case "", policy.Requests:
		return false
	case policy.Price:
		return len(costs) == 0
	}
	return costs[unit] == 0
}

// withFlagNames rewrites an error from a node, so that it names a flag instead of an API field.
func withFlagNames(err error) error {
	text := err.Error()
	if flagged := strings.Replace(text, ": write costs ", ": write --costs ", 1); flagged != text {
		return errors.New(flagged)
	}
	return err
}

// A decision is the response to a check or a reservation. It keeps the raw JSON for --json.
type decision struct {
	web.Reservation
	raw json.RawMessage
}

func (d *decision) UnmarshalJSON(text []byte) error {
	d.raw = append(d.raw[:0], text...)
	return json.Unmarshal(text, &d.Reservation)
}

func (d *decision) print(out io.Writer, asJSON bool) error {
	if asJSON {
		_, err := fmt.Fprintf(out, "%s\n", d.raw)
		return err
	}
	verdict, when := "allowed", ""
	switch {
	case d.Never, !d.Allowed && d.RetryAfter == nil:
		verdict, when = "denied", ", and waiting does not help"
	case !d.Allowed:
		verdict, when = "denied", ", retry after "+output.FormatWait(time.Duration(*d.RetryAfter))
	case d.Wait != nil:
		verdict = "allowed, go in " + output.FormatWait(time.Duration(*d.Wait))
	}
	if d.Waited != 0 {
		verdict += ", after waiting " + output.FormatWait(time.Duration(d.Waited))
	}
	if d.Overage {
		verdict += ", as overage"
	}
	if d.ShadowDenied {
		verdict += ", a limit in shadow mode would have denied"
	}
	by := d.DecidedBy
	switch by {
	case "exempt", "no_policy", "missing_key", "invalid_api_key", "suspended":
		_, err := fmt.Fprintf(out, "%s: %s\n", verdict, map[string]string{
			"exempt":          "nothing limits this request",
			"no_policy":       "no policy matches this request",
			"missing_key":     "the request is missing the key of " + d.Policy,
			"invalid_api_key": "the request has no valid API key",
			"suspended":       "the customer is suspended",
		}[by])
		return err
	}
	if d.Degraded {
		by += " (degraded: the owner is unreachable)"
	}
	why := ""
	if d.Denial != "" {
		why = "; drossel why " + d.Denial
	}
	if d.DecidedBy == "blocked" {
		_, err := fmt.Fprintf(out, "%s: the address is blocked%s%s\n", verdict, when, why)
		return err
	}
	if d.Allowed && d.LimitName == "" { // for example, by a protected backend
		_, err := fmt.Fprintf(out, "%s: by policy %s, decided by %s at %s\n", verdict, d.Policy, by, d.Node)
		return err
	}
	if d.Refusal != "" && !d.Allowed {
		_, err := fmt.Fprintf(out, "%s: %s (policy %s)%s, decided by %s at %s%s\n",
			verdict, d.reason(), d.Policy, when, by, d.Node, why)
		return err
	}
	_, err := fmt.Fprintf(out, "%s: %d of %d left by limit %s%s, full in %s, decided by %s at %s%s\n",
		verdict, d.Remaining, d.Limit, policy.ShownLimitName(d.Policy, d.LimitName), when, output.FormatWait(time.Duration(d.ResetAfter)), by, d.Node, why)
	return err
}

// printLimits prints the limits that a look has listed.
func printLimits(out io.Writer, limits []policy.LimitUsage) error {
	t := output.NewTable(out)
	fmt.Fprintln(t, "POLICY\tLIMIT\tUNIT\tINCLUDED\tUSED\tRESERVED\tREMAINING\tRENEWS")
	for _, l := range limits {
		renews := "-"
		if !l.Renews.IsZero() {
			renews = l.Renews.Local().Format("2006-01-02 15:04:05 MST")
		}
		fmt.Fprintf(t, "%s\t%s\t%s\t%s\t%s\t%s\t%s\t%s\n",
			output.Printable(l.Policy), l.Name, l.Unit, l.Limit, l.Used, l.Reserved, l.Remaining, renews)
	}
	return t.Flush()
}

// describe completes req from the key, the attributes, the costs and the inline limit on the command line.
func describe(req *web.Check, parts, attrs []string, costsFlag string, costs []string, rate, burst string) (err error) {
	switch { // an argument may be any bytes, but a JSON string must be UTF-8
	case len(parts) == 1:
		req.KeyBase64 = new(base64.StdEncoding.EncodeToString([]byte(parts[0])))
	case slices.ContainsFunc(parts, func(p string) bool { return !utf8.ValidString(p) }):
		return errors.New("a part of the key is not UTF-8: only single-part keys may be binary")
	default:
		req.Parts = web.Parts(parts)
	}
	if req.Attributes, err = remote.ParseAttributes(attrs); err != nil {
		return err
	}
	if req.Costs, err = remote.ParseAmounts(costsFlag, costs); err != nil {
		return err
	}
	if rate != "" {
		req.Limit = &web.InlineLimit{Rate: rate}
	}
	if burst == "" {
		return nil
	} else if rate == "" {
		return errors.New("--burst needs --limit")
	}
	req.Limit.Burst = new(int64)
	if *req.Limit.Burst, err = policy.ParseCount(burst); err != nil {
		return fmt.Errorf("--burst: %w", err)
	}
	return nil
}
