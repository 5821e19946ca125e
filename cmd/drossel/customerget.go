package main

import (
	"errors"
	"fmt"
	"io"
	"net/http"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"github.com/drossel-dev/drossel/node/overview"
)

func customerGetCommand() *cobra.Command {
	var addr string
	var asJSON bool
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
			if err := (client{addr}).askWithin(cmd.Context(), slowAskTimeout, http.MethodGet, path, nil, &c); err != nil {
				return err
			}
			if asJSON {
				return printJSON(cmd.OutOrStdout(), c)
			}
			return printCustomer(wideOut{cmd.OutOrStdout()}, &c)
		},
	}
	addAddr(cmd, &addr)
	cmd.Flags().BoolVar(&asJSON, "json", false, "print as JSON")
	return cmd
}

func printCustomer(out io.Writer, c *overview.Customer) error {
	status := "no record"
	if c.HasRecord {
		status = customerStatus(c.Suspended)
	}
	_, err := fmt.Fprintf(out, "Customer:     %s\nStatus:       %s\nTier:         %s\nBilling day:  %s\n",
		printable(c.ID), status, dash(printable(c.Tier)), billingDayText(c.BillingDay))
	if len(c.Keys) > 0 {
		fmt.Fprintln(out, "\nAPI keys:")
		rows := newTable(out)
		fmt.Fprintln(rows, apiKeyHeader)
		for i := range c.Keys {
			listedAPIKey(&c.Keys[i]).printRow(rows)
		}
		err = errors.Join(err, rows.Flush())
	}
	for _, u := range c.Usage {
		fmt.Fprintf(out, "\nUsage of %s in policy %s:\n", printable(u.Key), printable(u.Policy))
		err = errors.Join(err, printUsage(out, u))
		for _, o := range c.Overrides {
			if o.Policy == u.Policy && o.Key == u.Key {
				fmt.Fprintf(out, "override: %s%s\n", printable(o.Text), untilText(optionalTime(o.ExpiresAt)))
			}
		}
	}
	for _, h := range c.History {
		fmt.Fprintf(out, "\nLast 31 days in policy %s:\n", printable(h.Policy))
		err = errors.Join(err, printHistory(out, &h, []string{"day", "model"}))
		printHistoryGaps(out, &h)
	}
	if len(c.Denials) > 0 {
		fmt.Fprintln(out, "\nLatest denials:")
	}
	isRepetition := func(a, b overview.Reason) bool { return a.Summary() == b.Summary() }
	for _, d := range slices.CompactFunc(slices.Clone(c.Denials), isRepetition) {
		fmt.Fprintf(out, "%s  %s UTC  %s\n", d.ID, d.Time.UTC().Format(time.DateTime), printable(d.Summary()))
	}
	for _, note := range c.Notes {
		fmt.Fprintln(out, "note:", printable(note))
	}
	return err
}
