package main

import (
	"net/http"

	"github.com/spf13/cobra"
)

func membersRemoveCommand() *cobra.Command {
	var addr string
	cmd := &cobra.Command{
		Aliases: []string{"forget"},
		Use:     "rm NAME",
		Short:   "Remove a member that is permanently gone",
		Long: `Has the node at --addr remove a voting member without a quorum, and notify the others.
Use it when so many members are gone that no quorum is left. With a quorum, an
unreachable member is removed automatically after --remove-after.

Members without a quorum continue on their own after --recover-after, but limits with
"on_unreachable: deny" stay closed until you remove the missing members. So do keys
whose owner and replica are both missing, until --recover-after has passed.

The command also gives up the API keys, customer records, overrides and top-ups that
only the member's data directory has, if the cluster waits for them. A member that is
back with an empty directory then stays a member.

Never remove a member that is still running behind a network partition: both sides would
decide, and admit up to twice the limit.

Exit codes: 0 removed, 1 no such member or it is still running, 2 the node did not
answer.`,
		Example: "  drossel members rm n2 --addr 127.0.0.1:7082",
		Args:    cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			in := struct {
				Member string `json:"member"`
			}{args[0]}
			var out struct {
				Forgotten string `json:"forgotten"`
			}
			if err := (client{addr}).ask(cmd.Context(), http.MethodPost, "/v1/members/forget", in, &out); err != nil {
				return err
			}
			return printResult(cmd, out, "removed %s\n", out.Forgotten)
		},
	}
	addChangeFlags(cmd, &addr)
	return cmd
}
