package main

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"net/http"
	"net/url"
	"slices"

	"github.com/spf13/cobra"

	"github.com/drossel-dev/drossel/cmd/internal/cli"
	"github.com/drossel-dev/drossel/node"
)

func breakerCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "breaker",
		Short: "Deny all requests of a policy at once, and let them through again",
		Long: `While the breaker of a policy is open, all nodes deny its checks and reservations.
Exempt requests pass, and requests under way can end. The breaker never closes itself.
It outlasts changes of the policies, and with --data-dir a restart of all nodes.

A policy with protect also has an automatic breaker for each backend. Status shows
those that are open, and close closes them until calls fail again.`,
		Example: "  drossel breaker open search --reason \"the index is rebuilt\"\n  drossel breaker status\n  drossel breaker close search",
	}
	cmd.AddCommand(
		breakerChangeCommand("open", "Deny all requests of a policy, at all nodes"),
		breakerChangeCommand("close", "Let the limits of a policy decide again, at all nodes"),
		breakerStatusCommand())
	return cmd
}

func breakerChangeCommand(verb, short string) *cobra.Command {
	var addr string
	cmd := &cobra.Command{
		Use:   verb + " POLICY",
		Short: short,
		Long: short + `.
It needs the role admin. Say why with --reason: operators see that, clients do not.

The exit code is 0 if all nodes go by the change, 1 if it was refused, and 2 if some
have not answered or are too old: they are named, and the others go by it.`,
		Example: "  drossel breaker " + verb + " search --reason \"incident 4711\"",
		Args:    cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			var s node.BreakerStatus
			if err := (client{addr}).ask(cmd.Context(), http.MethodPost, "/v1/breakers/"+verb, map[string]string{"policy": args[0]}, &s); err != nil {
				return err
			}
			if !s.Kept && anyOpen(&s) {
				fmt.Fprintln(cmd.ErrOrStderr(), "drossel: warning: this node does not have the breaker on disk (--data-dir), so a restart of all nodes may close it")
			}
			if s.Unchanged && !wantsJSON(cmd) {
				fmt.Fprintln(cmd.ErrOrStderr(), "drossel: the breaker was in this state already: only its time and reason changed")
			}
			err := showBreakers(cmd.OutOrStdout(), &s, wantsJSON(cmd), automaticClosed)
			if anyOpen(&s) != (verb == "open") {
				return errors.New("another change of the breaker has won over this one: run the command again if you still want it")
			}
			return err
		},
	}
	addChangeFlags(cmd, &addr)
	addIgnoredWide(cmd)
	return cmd
}

func breakerStatusCommand() *cobra.Command {
	var addr string
	cmd := &cobra.Command{
		Aliases: []string{"status", "get"},
		Use:     "list [POLICY]",
		Short:   "Show which breakers are open, since when, by whom and why",
		Long: `Status shows the breaker of a policy, or all that were ever opened by hand.
It also shows the automatic breakers of protected backends that are open.
It needs the role read.

The exit code is 0 if all nodes have answered, 1 if the policy is unknown, and 2 if
some nodes have not answered or are too old: they are named.`,
		Example: "  drossel breaker status search --json",
		Args:    cobra.MaximumNArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			var s node.BreakerStatus
			if err := (client{addr}).ask(cmd.Context(), http.MethodGet, "/v1/breakers?"+url.Values{"policy": args}.Encode(), nil, &s); err != nil {
				return err
			}
			return showBreakers(cmd.OutOrStdout(), &s, wantsJSON(cmd), automaticOpen)
		},
	}
	addAddr(cmd, &addr)
	addJSON(cmd)
	addIgnoredWide(cmd)
	return cmd
}

func anyOpen(s *node.BreakerStatus) bool {
	return slices.ContainsFunc(s.Breakers, func(b node.Breaker) bool { return b.Open })
}

// The lines about automatic breakers, given a policy and a number of backends.
const (
	automaticOpen   = "%s: open (automatic) for %d of its backends, whose calls fail; it closes when a probe succeeds"
	automaticClosed = "%s: closed the automatic breaker of %d of its backends; it opens again if calls keep failing"
)

// showBreakers prints a status. The error names the nodes that may not apply it.
func showBreakers(out io.Writer, s *node.BreakerStatus, asJSON bool, automatic string) (err error) {
	switch {
	case asJSON:
		err = json.NewEncoder(out).Encode(s)
	case len(s.Breakers)+len(s.Automatic) == 0:
		_, err = fmt.Fprintln(out, "no breaker is open")
	default:
		for _, b := range s.Breakers {
			if b.Open || s.Automatic[b.Policy] == 0 {
				_, err = fmt.Fprintln(out, printable(b.Policy+": "+b.String()))
			}
		}
		for _, name := range slices.Sorted(maps.Keys(s.Automatic)) {
			_, err = fmt.Fprintln(out, printable(fmt.Sprintf(automatic, name, s.Automatic[name])))
		}
	}
	if err != nil || len(s.Lack) == 0 {
		return err
	}
	text := "these nodes may not go by that:"
	for _, id := range slices.Sorted(maps.Keys(s.Lack)) {
		text += "\n  " + printable(id+": "+s.Lack[id])
	}
	return cli.Unknown(errors.New(text))
}
