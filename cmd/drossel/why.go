package main

import (
	"cmp"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/drossel-dev/drossel/bucket/policy"
	"github.com/drossel-dev/drossel/node"
)

func whyCommand() *cobra.Command {
	var addr, tenant string
	var asJSON bool
	cmd := &cobra.Command{
		Use:   "why ID",
		Short: "Say why a request was denied, and who had used up the limit",
		Long: `Why explains a denial by its ID, which the client finds in the header
X-RateLimit-Denial. It says which limit denied, how much was left, and which routes,
models and callers had used it up. Any node answers, for an hour (--denials-keep).

To see a key as it is now, run drossel usage.

The exit code is 0 if the denial is known, 1 if not, and 2 if no node answers.`,
		Example: "  drossel why 7QK2-M9TD",
		Args:    cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			query := url.Values{"id": args}
			if cmd.Flags().Changed("tenant") {
				query.Set("tenant", tenant)
			}
			var r node.Reason
			if err := (client{addr}).ask(cmd.Context(), http.MethodGet, "/v1/why?"+query.Encode(), nil, &r); err != nil {
				return err
			}
			if asJSON {
				return json.NewEncoder(cmd.OutOrStdout()).Encode(r)
			}
			return printReason(tableOut(cmd), &r)
		},
	}
	addFlags(cmd, &addr, &asJSON)
	cmd.Flags().StringVar(&tenant, "tenant", "", "show only what the tenant of this `NAME` may see")
	return cmd
}

// reasonInShort answers in one or two sentences.
func reasonInShort(r *node.Reason) string {
	limit := r.Policy
	if r.LimitName != r.Policy {
		limit += ":" + r.LimitName
	}
	switch {
	case r.DecidedBy == policy.InvalidAPIKey.String():
		return "The request had no valid API key."
	case r.DecidedBy == policy.MissingKey.String():
		return "The request lacked a part of the key of policy " + r.Policy + "."
	case r.Shared && r.Degraded:
		return "A failure of the rate limiter was the cause."
	case r.Shared:
		return "A limit was used up that is not the tenant's own."
	case r.Level == nil && r.Policy == "":
		return "A failure was the cause: the node that knows the API key could not be asked."
	case r.Level == nil:
		return "A failure was the cause: the usage of the request could not be kept for the bill."
	case r.Degraded:
		return "A failure was involved: the counts of " + limit + " could not be reached, and its failure rule denied."
	case r.Never:
		return "The request cost more than " + limit + " ever admits."
	}
	text := fmt.Sprintf("%s had used up %s.", cmp.Or(r.Key, "Requests"), limit)
	if u := r.UsedUp; u != nil {
		if all := slices.Concat(u.Routes, u.Models, u.Callers); len(all) > 0 {
			text += fmt.Sprintf(" %d %% were %s.", all[0].Percent, all[0].Name)
		}
	}
	return text
}

func printReason(out io.Writer, r *node.Reason) error {
	fmt.Fprintln(out, printable(reasonInShort(r)))
	if !r.Degraded {
		fmt.Fprintln(out, "It was denied as the policies are written; no failure was involved.")
	}
	fmt.Fprintln(out)
	t := newTable(out)
	row := func(name string, parts ...string) {
		if parts = slices.DeleteFunc(parts, func(part string) bool { return part == "" }); len(parts) > 0 {
			fmt.Fprintf(t, "%s\t%s\n", name, printable(strings.Join(parts, ", ")))
		}
	}
	row("denied", r.Time.Format(time.DateTime)+" UTC", counted(int(r.Denials), "request", "requests")+" with this ID")
	row("request", r.Route, r.Model, r.Caller)
	if l := r.Level; l != nil && r.DecidedBy != policy.Timeout.String() {
		wait := "no wait could help"
		if !r.Never {
			wait = "room again after " + spoken(time.Duration(l.RetryAfterSeconds*float64(time.Second)))
		}
		row("level", fmt.Sprintf("%s of %s %s left", thousands(l.Remaining), thousands(l.Limit), l.Unit), l.Cost.String()+" asked for", wait)
	}
	if r.AskedAt != "" {
		row("decided", "by "+r.DecidedBy+" at "+r.Node, "asked at "+r.AskedAt)
	}
	row("no answer", r.Missing...)
	if err := t.Flush(); err != nil || r.UsedUp == nil {
		return err
	}
	u := r.UsedUp
	fmt.Fprintf(out, "\nwho used it up, of %s taken beyond its half, from %s to %s UTC\n", u.Taken, u.From.Format(time.DateTime), u.Until.Format(time.DateTime))
	for i, takers := range [][]node.Taker{u.Routes, u.Models, u.Callers} {
		for _, by := range takers {
			fmt.Fprintf(t, "  %s\t%s\t%s\t%d %%\n", [...]string{"route", "model", "caller"}[i], printable(by.Name), by.Taken, by.Percent)
		}
	}
	return t.Flush()
}
