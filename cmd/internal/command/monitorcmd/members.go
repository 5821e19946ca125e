package monitorcmd

import (
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/drossel-dev/drossel/cmd/internal/api"
	"github.com/drossel-dev/drossel/cmd/internal/cli"
	"github.com/drossel-dev/drossel/cmd/internal/command/output"
	"github.com/drossel-dev/drossel/cmd/internal/command/remote"
	"github.com/drossel-dev/drossel/cmd/internal/doctor"
	"github.com/drossel-dev/drossel/node"
)

// Members lists the members if it is called without a subcommand.
func Members() *cobra.Command {
	cmd := membersListCommand()
	cmd.Use = "members"
	cmd.Short, cmd.Long = "Inspect and remove cluster members", "Without a command, this is drossel members list."
	cmd.Example = "  drossel members\n  drossel members rm n2"
	cmd.AddCommand(membersListCommand(), membersGetCommand(), membersRemoveCommand())
	return cmd
}

func membersListCommand() *cobra.Command {
	var addr string
	var expect int
	cmd := &cobra.Command{
		Use:   "list",
		Short: "List the members and their state",
		Long: `Lists voting and non-voting members, and queries each of them. A warning below the table
explains each member that is waiting for something.

  ZONE          availability zone, if any member has one
  STATE         joining, active, leaving, guest (non-voting), silent (not heard for
                as long as its authority lasts) or lost (presumed dead)
  HEARD         time since the queried node last heard from it
  PARTITIONS    partitions that it owns
  REPLICAS      partitions of other members that it replicates
  POLICIES      the policies that it uses; "not local" if applied policies
                take precedence over its own source

With --wide:

  PEER          its address for other nodes
  ACKS          time since it last acknowledged the queried node
  AUTHORITY     how long it may decide without hearing from others
  GROUPS        groups of buckets that it holds
  EPOCH         version of its member list
  INCARNATION   identifies this run of its process

Exit codes: 0 all members answer, agree on the list and wait for nothing, 1 otherwise, 2
the node did not answer. With --expect N, success also requires N members that
acknowledge each other and an owner for every partition, so scripts can wait for it.`,
		Example: `  drossel members list
  until drossel members list --expect 3; do sleep 1; done`,
		Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			if expect < 0 {
				return fmt.Errorf("--expect is %d, want 0 or more", expect)
			}
			members, err := remote.Get[[]node.MemberStatus](cmd.Context(), addr, "/v1/members")
			if err != nil {
				return err
			}
			if err := output.Show(cmd, members, printMembers); err != nil {
				return err
			}
			if wrong := unhealthy(members, expect); wrong != "" {
				return &cli.ExitError{Code: cli.ExitNo, Err: fmt.Errorf("%s", wrong)}
			}
			return nil
		},
	}
	remote.AddQueryFlags(cmd, &addr)
	cmd.Flags().IntVar(&expect, "expect", 0, "fail unless the cluster is healthy with this `NUMBER` of members")
	return cmd
}

func membersGetCommand() *cobra.Command {
	var addr string
	cmd := &cobra.Command{
		Use:   "get NAME",
		Short: "Show one member's state",
		Long: `Shows all columns of drossel members list.

Exit codes: 0 found, whatever its state, 1 no such member, 2 the node did not answer.`,
		Example: "  drossel members get n2",
		Args:    cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			members, err := remote.Get[[]node.MemberStatus](cmd.Context(), addr, "/v1/members")
			if err != nil {
				return err
			}
			i := slices.IndexFunc(members, func(m node.MemberStatus) bool { return m.ID == args[0] })
			switch {
			case i < 0:
				return fmt.Errorf("no member is named %q: see drossel members list", args[0])
			case output.WantsJSON(cmd):
				return output.PrintJSON(cmd.OutOrStdout(), members[i])
			}
			return printMembers(output.WideWriter{Writer: cmd.OutOrStdout()}, members[i:i+1])
		},
	}
	remote.AddAddrFlags(cmd, &addr)
	cmd.Flags().Bool("json", false, "print as JSON")
	return cmd
}

// unhealthy returns why the cluster is unhealthy, or "".
func unhealthy(members []node.MemberStatus, expect int) string {
	if len(members) == 0 {
		return "the node has not started yet"
	}
	for _, m := range members { // this says more than that the awaited member does not answer
		if doctor.MissesSettings(m.Status) {
			return fmt.Sprintf("%s %s", m.ID, m.Status.Waits)
		}
	}
	owned := 0
	atGuest := slices.ContainsFunc(members, func(m node.MemberStatus) bool { return m.Self && !m.Listed })
	for _, m := range members {
		s := m.Status
		switch {
		case isServingGuest(m):
		case !m.Listed && m.State == "guest" && s == nil:
			return fmt.Sprintf("%s does not answer", m.ID)
		case !m.Listed && s != nil && strings.HasPrefix(s.Waits, "is a guest"):
			return fmt.Sprintf("%s %s", m.ID, s.Waits)
		case !m.Listed:
			return fmt.Sprintf("%s is not a member (yet)", m.ID)
		case s == nil:
			return fmt.Sprintf("%s does not answer", m.ID)
		case s.Waits != "":
			return fmt.Sprintf("%s %s", m.ID, s.Waits)
		case members[0].Status == nil || s.Epoch != members[0].Status.Epoch:
			return "the members disagree on the member list"
		case expect > 0 && !m.Acknowledges && !atGuest:
			return fmt.Sprintf("%s does not acknowledge the queried node (yet)", m.ID)
		}
		owned += s.Partitions
	}
	switch all := members[0].Status.RingPartitions; {
	case expect > 0 && len(members) != expect:
		return fmt.Sprintf("%d members, want %d", len(members), expect)
	case expect > 0 && owned != all:
		return fmt.Sprintf("%d of %d partitions have an owner (yet)", owned, all)
	}
	return ""
}

func printMembers(out io.Writer, members []node.MemberStatus) error {
	var folded string
	if !output.IsWide(out) {
		members, folded = foldGuests(members)
	}
	w := output.NewTable(out)
	rare := func(cells ...string) string { // formats columns that only --wide shows
		if !output.IsWide(out) {
			return ""
		}
		return strings.Join(cells, "\t") + "\t"
	}
	zone := zoneColumn(members, func(m node.MemberStatus) string { return m.Zone })
	fmt.Fprintf(w, "MEMBER\t%sSTATE\t%sLINK\tHEARD\t%sPARTITIONS\tREPLICAS\t%sUP\tPOLICIES\n", zone("ZONE"), rare("PEER"),
		rare("ACKS", "AUTHORITY"), rare("GROUPS", "EPOCH", "INCARNATION"))
	var warnings, unanswered []string
	selfWarns := false // the queried node's own warning already names the silent members
	for _, m := range members {
		link := m.Link
		if m.Self {
			link = "(asked)"
		}
		fmt.Fprintf(w, "%s\t%s%s\t%s%s\t%s\t",
			m.ID, zone(m.Zone), m.State, rare(output.Dash(m.Peer)), output.Dash(link), span(m.HeardSecs))
		warnings = append(warnings, policyWarnings(&m)...)
		s := m.Status
		if s == nil {
			fmt.Fprintf(w, "no answer: %s\n", m.Error)
			if m.Listed {
				unanswered = append(unanswered, fmt.Sprintf("%s does not answer: start it. "+
					"It is removed after --remove-after, "+
					"or at once by `drossel members rm %s`", m.ID, m.ID))
			}
			continue
		}
		policies := policiesLabel(s.Policies)
		if s.Overruled != "" {
			policies += ", not local"
		}
		fmt.Fprintf(w, "%s%d\t%d\t%s%s\t%s\n",
			rare(span(m.AcknowledgedSecs), span(s.AuthoritySecs)), s.Partitions, s.Copies,
			rare(output.ShortCount(int64(s.Groups)), s.Epoch, fmt.Sprint(s.Incarnation)),
			output.FormatSeconds(s.UptimeSecs), policies)
		if s.Waits != "" {
			warnings = append(warnings, m.ID+" "+s.Waits)
			selfWarns = selfWarns || m.Self
		}
	}
	if !selfWarns {
		warnings = append(warnings, unanswered...)
	}
	if err := w.Flush(); err != nil {
		return err
	}
	if _, err := io.WriteString(out, folded); err != nil || warnings == nil {
		return err
	}
	_, err := fmt.Fprintf(out, "\nwarning: %s\n", strings.Join(warnings, "\nwarning: "))
	return err
}

// policiesLabel returns a member's description of its policies, with the term that the commands use.
func policiesLabel(described string) string {
	if revision, ok := strings.CutPrefix(described, "edition "); ok {
		return "revision " + revision
	}
	return described
}

// policyWarnings explains why a member may not use the intended policies.
func policyWarnings(m *node.MemberStatus) (warnings []string) {
	if m.Unknown != "" {
		warnings = append(warnings, fmt.Sprintf("%s %s in the queried node's policies, and uses others: upgrade it", m.ID,
			m.Unknown))
	}
	if m.Status != nil && m.Status.PolicyError != "" {
		warnings = append(warnings, fmt.Sprintf("%s cannot load its policies: %s", m.ID, m.Status.PolicyError))
	}
	return warnings
}

// zoneColumn returns a function that formats a cell of the column of zones, which is left out if no row has one.
func zoneColumn[Row any](rows []Row, zoneOf func(Row) string) func(cell string) string {
	if !slices.ContainsFunc(rows, func(r Row) bool { return zoneOf(r) != "" }) {
		return func(string) string { return "" }
	}
	return func(cell string) string { return output.Printable(output.Dash(cell)) + "\t" }
}

// span formats an optional number of seconds for a table.
func span(seconds *float64) string {
	if seconds == nil {
		return "-"
	}
	return output.FormatSeconds(*seconds)
}

func membersRemoveCommand() *cobra.Command {
	var addr string
	cmd := &cobra.Command{
		Use:   "rm NAME",
		Short: "Remove a member that is permanently gone",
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
			in := api.ForgetMemberRequest{Member: args[0]}
			out, err := remote.Post[api.ForgetMemberResponse](cmd.Context(), addr, "/v1/members/forget", in)
			if err != nil {
				return err
			}
			return output.PrintResult(cmd, out, "removed %s\n", out.Forgotten)
		},
	}
	remote.AddChangeFlags(cmd, &addr)
	return cmd
}

// maxGuestRows is how many guests a table lists without --wide.
const maxGuestRows = 10

// isServingGuest reports whether m is a guest that has routes to all owners.
func isServingGuest(m node.MemberStatus) bool {
	return !m.Listed && m.Status != nil && m.Status.State == "guest" && m.Status.Waits == ""
}

// foldGuests omits the guests of a large fleet, except a few that need attention. summary counts the rest.
func foldGuests(members []node.MemberStatus) (shown []node.MemberStatus, summary string) {
	self := slices.IndexFunc(members, func(m node.MemberStatus) bool { return m.Self && m.Status != nil })
	if self < 0 {
		return members, ""
	}
	var healthy, others int
	for _, m := range members {
		switch {
		case m.Listed || m.Self:
			shown = append(shown, m)
		case isServingGuest(m) && len(policyWarnings(&m)) == 0 && m.Status.Policies == members[self].Status.Policies:
			healthy++
		default:
			others++
			if others <= maxGuestRows {
				shown = append(shown, m)
			}
		}
	}
	switch {
	case healthy+others <= maxGuestRows:
		return members, ""
	case others > maxGuestRows:
		return shown, fmt.Sprintf("more guests: %d healthy, %d not (--wide lists them)\n", healthy, others-maxGuestRows)
	}
	return shown, fmt.Sprintf("more guests: %d healthy (--wide lists them)\n", healthy)
}
