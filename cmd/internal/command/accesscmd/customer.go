package accesscmd

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"iter"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/drossel-dev/drossel/bucket/policy"
	"github.com/drossel-dev/drossel/cmd/internal/cli"
	"github.com/drossel-dev/drossel/cmd/internal/command/output"
	"github.com/drossel-dev/drossel/cmd/internal/command/remote"
	"github.com/drossel-dev/drossel/cmd/internal/command/usagecmd"
	"github.com/drossel-dev/drossel/node/overview"
)

// Customer returns the command "drossel customer".
func Customer() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "customer",
		Short: "Manage the plans of your customers, and suspend them",
		Long: `A customer's record has their tier and billing day, which apply to all their API keys
and policies. The policies need a section such as "customers: {attribute: tenant}".
A change reaches all nodes within a second.`,
		Example: `  drossel customer set acme --tier pro --billing-day 17
  drossel customer get acme`,
		Args: cobra.NoArgs,
	}
	cmd.AddCommand(customerSetCommand(), customerGetCommand(), customerListCommand(),
		customerChangeCommand("suspend", "Deny all requests of a customer", policy.CustomerChange{Suspended: new(true)}),
		customerChangeCommand("resume", "End the suspension of a customer", policy.CustomerChange{Suspended: new(false)}),
		customerChangeCommand("rm", "Remove a customer's record, but not their keys or usage",
			policy.CustomerChange{Remove: true}),
		customerImportCommand())
	return cmd
}

const customerExitCodes = "Exit codes: 0 done, 1 invalid input, 2 no node answered."

func customerSetCommand() *cobra.Command {
	var addr string
	var c policy.Customer
	cmd := &cobra.Command{
		Use:   "set ID",
		Short: "Create a customer's record, or change some of its fields",
		Long: `Fields without a flag stay as they are. The tier replaces that of the customer's API keys
and requests, but an override still wins. Usage so far stays counted.

` + customerExitCodes,
		Example: "  drossel customer set acme --tier pro --billing-day 17",
		Args:    cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			return changeCustomer(cmd, addr, args[0], policy.CustomerChange{
				Tier: ifGiven(cmd, "tier", c.Tier), BillingDay: ifGiven(cmd, "billing-day", c.BillingDay),
				Suspended: ifGiven(cmd, "suspended", c.Suspended),
			})
		},
	}
	cmd.Flags().StringVar(&c.Tier, "tier", "", "`NAME` of the tier; empty removes it")
	cmd.Flags().IntVar(&c.BillingDay, "billing-day", 0, "`DAY` on which monthly quotas renew, 1 to 31; 0 removes it")
	cmd.Flags().BoolVar(&c.Suspended, "suspended", false, "deny all requests; --suspended=false ends that")
	addSpellingForce(cmd)
	remote.AddChangeFlags(cmd, &addr)
	return cmd
}

// ifGiven returns a pointer to the value of a flag, or nil if the command line lacks it.
func ifGiven[T any](cmd *cobra.Command, flag string, value T) *T {
	if !cli.Given(cmd, flag) {
		return nil
	}
	return &value
}

func customerChangeCommand(name, short string, change policy.CustomerChange) *cobra.Command {
	var addr string
	cmd := &cobra.Command{
		Use: name + " ID", Short: short, Long: customerExitCodes, Example: "  drossel customer " + name + " acme",
		Args: cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error { return changeCustomer(cmd, addr, args[0], change) },
	}
	if suspends(&change) {
		addSpellingForce(cmd)
	}
	remote.AddChangeFlags(cmd, &addr)
	return cmd
}

func suspends(c *policy.CustomerChange) bool { return c.Suspended != nil && *c.Suspended }

// customerPath returns the route of one customer. Dots are escaped, or the ID ".." would leave the path.
func customerPath(id string) (string, error) {
	err := (&policy.CustomerChange{ID: id}).Validate()
	return "/v1/customers/" + strings.ReplaceAll(url.PathEscape(id), ".", "%2E"), err
}

func changeCustomer(cmd *cobra.Command, addr, id string, change policy.CustomerChange) error {
	path, err := customerPath(id)
	if err != nil {
		return err
	}
	method, body := http.MethodPatch, any(change)
	if change.Remove {
		method, body = http.MethodDelete, nil
	}
	var r struct {
		Customer policy.Customer `json:"customer"`
		remote.WriteResult
	}
	client := remote.Client{Addr: addr}
	if err := checkTier(cmd, client, change.Apply(policy.Customer{}).Tier); err != nil {
		return err
	}
	if suspends(&change) {
		if err := checkSpelling(cmd, client, id); err != nil {
			return err
		}
	}
	if err := client.AskWithin(cmd.Context(), remote.SlowTimeout, method, path, body, &r); err != nil {
		return err
	}
	state := cmp.Or(r.Customer.Summary(), "no tier")
	if change.Remove {
		if r.Unchanged {
			return errors.New("nothing changed: this customer has no record. Find it with drossel customer list")
		}
		state = "removed"
	}
	printWriteWarnings(cmd, &r.WriteResult)
	return output.PrintResult(cmd, r, "%s: %s\n", output.Printable(id), output.Printable(state))
}

func customerListCommand() *cobra.Command {
	var addr, prefix string
	cmd := &cobra.Command{
		Use:     "list",
		Short:   "List customer records",
		Long:    "The order is arbitrary. With --json, prints one object per line.",
		Example: "  drossel customer list --prefix ac",
		Args:    cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			out := output.WideWriter{Writer: cmd.OutOrStdout()}
			rows := output.NewTable(out)
			if !output.WantsJSON(cmd) {
				fmt.Fprintln(rows, "CUSTOMER\tTIER\tBILLING DAY\tSTATUS")
			}
			for page, err := range customerPages(cmd.Context(), remote.Client{Addr: addr}, prefix) {
				if err != nil {
					return err
				}
				for _, c := range page {
					if !output.WantsJSON(cmd) {
						fmt.Fprintf(rows, "%s\t%s\t%s\t%s\n",
							output.Printable(c.ID), output.Dash(output.Printable(c.Tier)), billingDayText(c.BillingDay),
							customerStatus(c.Suspended))
					} else if err := json.NewEncoder(out).Encode(c); err != nil {
						return err
					}
				}
				if err := rows.Flush(); err != nil {
					return err
				}
			}
			return nil
		},
	}
	cmd.Flags().StringVar(&prefix, "prefix", "", "list only customers that start with `PREFIX`")
	remote.AddAddrFlags(cmd, &addr)
	cmd.Flags().Bool("json", false, "print as JSON")
	return cmd
}

func billingDayText(day int) string {
	if day == 0 {
		return "-"
	}
	return strconv.Itoa(day)
}

func customerStatus(suspended bool) string {
	if suspended {
		return "suspended"
	}
	return "active"
}

// customerPages iterates over the pages of records whose IDs have a prefix. It stops after an error.
func customerPages(ctx context.Context, c remote.Client, prefix string) iter.Seq2[[]policy.Customer, error] {
	return func(yield func([]policy.Customer, error) bool) {
		for query := (url.Values{"prefix": {prefix}}); ; {
			var page policy.CustomerPage
			err := c.Ask(ctx, http.MethodGet, "/v1/customers?"+query.Encode(), nil, &page)
			if !yield(page.Customers, err) || err != nil || page.Next == "" {
				return
			}
			query.Set("after", page.Next)
		}
	}
}

func customerGetCommand() *cobra.Command {
	var addr string
	cmd := &cobra.Command{
		Use:   "get ID",
		Short: "Show a customer's plan, keys, usage and latest denials",
		Long: `Shows the usage, overrides and bans under each policy that is keyed by the customer, or by
the users of their API keys. It consumes nothing. The customer need not have a record.`,
		Example: "  drossel customer get acme",
		Args:    cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			path, err := customerPath(args[0])
			if err != nil {
				return err
			}
			var c overview.Customer
			client := remote.Client{Addr: addr}
			if err := client.AskWithin(cmd.Context(), remote.SlowTimeout, http.MethodGet, path, nil, &c); err != nil {
				return err
			}
			if output.WantsJSON(cmd) {
				return output.PrintJSON(cmd.OutOrStdout(), c)
			}
			return printCustomer(output.WideWriter{Writer: cmd.OutOrStdout()}, &c)
		},
	}
	remote.AddAddrFlags(cmd, &addr)
	cmd.Flags().Bool("json", false, "print as JSON")
	return cmd
}

func printCustomer(out io.Writer, c *overview.Customer) error {
	status := "no record"
	if c.HasRecord {
		status = customerStatus(c.Suspended)
	}
	_, err := fmt.Fprintf(out, "Customer:     %s\nStatus:       %s\nTier:         %s\nBilling day:  %s\n",
		output.Printable(c.ID), status, output.Dash(output.Printable(c.Tier)), billingDayText(c.BillingDay))
	if len(c.Keys) > 0 {
		fmt.Fprintln(out, "\nAPI keys:")
		rows := output.NewTable(out)
		fmt.Fprintln(rows, apiKeyHeader)
		for i := range c.Keys {
			listedAPIKey(&c.Keys[i]).printRow(rows)
		}
		err = errors.Join(err, rows.Flush())
	}
	for _, u := range c.Usage {
		fmt.Fprintf(out, "\nUsage of %s in policy %s:\n", output.Printable(u.Key), output.Printable(u.Policy))
		err = errors.Join(err, usagecmd.PrintUsage(out, u))
		for _, o := range c.Overrides {
			if o.Policy == u.Policy && o.Key == u.Key {
				fmt.Fprintf(out, "override: %s%s\n", output.Printable(o.Text),
					output.UntilText(optionalTime(o.ExpiresAt)))
			}
		}
	}
	for _, h := range c.History {
		fmt.Fprintf(out, "\nLast 31 days in policy %s:\n", output.Printable(h.Policy))
		err = errors.Join(err, usagecmd.PrintHistory(out, &h, []string{"day", "model"}))
		usagecmd.PrintHistoryGaps(out, &h)
	}
	if len(c.Denials) > 0 {
		fmt.Fprintln(out, "\nLatest denials:")
	}
	isRepetition := func(a, b overview.Reason) bool { return a.Summary() == b.Summary() }
	for _, d := range slices.CompactFunc(slices.Clone(c.Denials), isRepetition) {
		fmt.Fprintf(out, "%s  %s UTC  %s\n", d.ID, d.Time.UTC().Format(time.DateTime), output.Printable(d.Summary()))
	}
	for _, note := range c.Notes {
		fmt.Fprintln(out, "note:", output.Printable(note))
	}
	return err
}
