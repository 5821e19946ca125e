package main

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/drossel-dev/drossel/bucket/policy"
	"github.com/drossel-dev/drossel/bucket/policy/yamltext"
	"github.com/drossel-dev/drossel/cmd/internal/cli"
	"github.com/drossel-dev/drossel/node"
)

func policyApplyCommand() *cobra.Command {
	var addr string
	var force, dryRun bool
	cmd := &cobra.Command{
		Use:   "apply FILE",
		Short: "Apply policies to the whole cluster",
		Long: `Apply sends a file of policies to the node at --addr, which checks it, numbers it
and brings it to all nodes. It returns when all that can be reached have it, and
says who has. From then on it goes before what nodes have of their own (--policy,
--policy-etcd, --policy-consul), and nodes that join later have it before they
are ready. Counts survive.

A node of an earlier version may not know a word of the file. It would go on with the
policies that it has, and admit by them. So apply refuses such a file, and names the
node, the word and its line: update that node first. It also refuses if a node that may
be of an earlier version does not answer. --force applies the file all the same.

The exit code is 0 if all nodes have it, 1 if the file is wrong, or another that
was applied at the same time wins, 2 if some nodes do not have it yet, or none
answers.`,
		Example: "  drossel policy apply limits.yaml --addr 127.0.0.1:7080",
		Args:    cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			text, err := readText(args[0], cmd.InOrStdin())
			if err != nil {
				return err
			}
			if text, err = yamltext.Plain(text); err != nil { // JSON could not carry it
				return fmt.Errorf("%s:%w", args[0], err)
			}
			set, wrong := policy.Parse(args[0], text)
			if wrong == nil { // else the node says what is wrong
				if err := warn(cmd.ErrOrStderr(), args[0], text, set); err != nil {
					return err
				}
			}
			if dryRun {
				if wrong != nil {
					return wrong
				}
				return previewApply(cmd, addr, namedText{args[0], set.Text()})
			}
			err = order(cmd, addr, "/v1/policies/apply", withForce(map[string]any{"name": args[0], "text": string(text)}, force))
			return ofNodeWithout(set.WordsAfter(1), args[0], err)
		},
	}
	addChangeFlags(cmd, &addr)
	addForce(cmd, &force)
	cmd.Flags().BoolVar(&dryRun, "dry-run", false, "validate the file and show the difference, without applying it")
	return cmd
}

// previewApply prints how the policies in effect would change.
func previewApply(cmd *cobra.Command, addr string, file namedText) error {
	current, err := shown(cmd.Context(), addr, 0)
	if err != nil {
		return err
	}
	d := diffOf(namedText{policyTitle(&current), current.Text}, file)
	outcome := "the policies would change as shown"
	if !d.Changed {
		outcome = "the same policies are already in effect"
	}
	return printResult(cmd, d, "%sdry run, nothing was applied: %s\n", d.Diff, outcome)
}

func addForce(cmd *cobra.Command, force *bool) {
	cmd.Flags().BoolVar(force, "force", false, "apply the policies also if nodes do not know all of their words, and decide by others until they are updated")
}

// withForce adds to an order that it is forced. Nodes of earlier versions do not know the field, so it is only there if it is needed.
func withForce(order map[string]any, force bool) map[string]any {
	if force {
		order["force"] = true
	}
	return order
}

func policyRollbackCommand() *cobra.Command {
	var addr string
	var force bool
	var to uint64
	cmd := &cobra.Command{
		Use:   "rollback",
		Short: "Apply the policies of before again",
		Long: `Rollback applies the text of an edition before: of the one before the present one,
or of --to. It becomes a new edition, so that every node takes it over. The exit
codes are those of apply, and so is --force.`,
		Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			err := order(cmd, addr, "/v1/policies/rollback", withForce(map[string]any{"number": to}, force))
			if err != nil && strings.Contains(err.Error(), "no such edition before") { // from an older node
				err = fmt.Errorf("%w\nTo return to the nodes' own policies, run drossel policy withdraw", err)
			}
			return err
		},
	}
	cmd.Flags().Uint64Var(&to, "to", 0, "`NUMBER` of the edition (default: the one before the present one)")
	addChangeFlags(cmd, &addr)
	addForce(cmd, &force)
	return cmd
}

func policyWithdrawCommand() *cobra.Command {
	var addr string
	cmd := &cobra.Command{
		Use:   "withdraw",
		Short: "Have nodes go by their own policies again",
		Long: `Withdraw ends what apply began: every node goes by the policies of its own file or
key again, if it has any. The exit codes are those of apply.`,
		Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			return order(cmd, addr, "/v1/policies/withdraw", struct{}{})
		},
	}
	addChangeFlags(cmd, &addr)
	return cmd
}

// order has a node change the policies, and prints what came of it.
func order(cmd *cobra.Command, addr, path string, in any) error {
	var a node.Applied
	if err := (client{addr}).ask(cmd.Context(), http.MethodPost, path, in, &a); err != nil {
		return ofOlderNode(err)
	}
	out := cmd.OutOrStdout()
	if wantsJSON(cmd) {
		if err := printJSON(out, a); err != nil {
			return err
		}
		out = io.Discard
	}
	switch {
	case a.Winner != nil:
		fmt.Fprintf(out, "edition %v was applied\n", &a.Edition)
	case a.Unchanged:
		fmt.Fprintf(out, "edition %v applies already\n", &a.Edition)
	case a.Edition.Withdrawn:
		fmt.Fprintf(out, "edition %v: nodes go by their own policies\n", &a.Edition)
	default:
		fmt.Fprintf(out, "edition %v applies\n", &a.Edition)
	}
	if a.Edition.Back != 0 {
		fmt.Fprintf(out, "it has the text of edition %d\n", a.Edition.Back)
	}
	if !a.Kept && !a.Unchanged {
		fmt.Fprintf(cmd.ErrOrStderr(), "drossel: warning: %s keeps it in memory only (no --data-dir): it is lost if all nodes are down at once\n", a.Edition.Node)
	}
	missing, old := 0, 0
	rows := newTable(out)
	for _, o := range a.Nodes {
		state := "has it"
		switch {
		case o.Error != "":
			state = "not reached: " + o.Error
		case !o.Has && o.Lacks != "":
			state = "still has " + o.Edition + ", " + o.Lacks
			old++
		case !o.Has:
			state = "still has " + o.Edition
		case o.Lacks != "":
			state += ", but can't go by it: " + o.Lacks
		}
		if !o.Has {
			missing++
		}
		fmt.Fprintf(rows, "%s\t%s\n", o.Node, state)
	}
	if err := rows.Flush(); err != nil {
		return err
	}
	switch {
	case a.Winner != nil:
		return fmt.Errorf("edition %v of %s was applied at the same time, and wins", a.Winner, a.Winner.Node)
	case missing > 0 && missing == old:
		return cli.Unknown(fmt.Errorf("%d of %d nodes do not have it, and take it over as soon as they are updated", missing, len(a.Nodes)))
	case missing > 0:
		return cli.Unknown(fmt.Errorf("%d of %d nodes do not have it yet; they take it over as soon as they are reached", missing, len(a.Nodes)))
	}
	return nil
}

// editionsKnown is the answer of /v1/policies/history.
type editionsKnown struct {
	Node     string         `json:"node"`
	Editions []node.Edition `json:"editions"`
}

func history(ctx context.Context, addr string) (h editionsKnown, err error) {
	err = client{addr}.ask(ctx, http.MethodGet, "/v1/policies/history", nil, &h)
	return h, err
}

func policyHistoryCommand() *cobra.Command {
	var addr string
	cmd := &cobra.Command{
		Use:   "history",
		Short: "List the editions that a node knows",
		Args:  cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			h, err := history(cmd.Context(), addr)
			if err != nil {
				return err
			}
			if len(h.Editions) == 0 || wantsJSON(cmd) {
				return printResult(cmd, h, "%s knows of none: nothing was applied\n", h.Node)
			}
			rows := newTable(tableOut(cmd))
			fmt.Fprintln(rows, "EDITION\tDIGEST\tAPPLIED\tAT\tFILE")
			for _, e := range h.Editions {
				name := e.Name
				switch {
				case e.Withdrawn:
					name = "withdrawn"
				case e.Back != 0:
					name += fmt.Sprintf(" (back to %d)", e.Back)
				}
				fmt.Fprintf(rows, "%d\t%.8s\t%s\t%s\t%s\n", e.Number, e.Digest, e.Time.Local().Format(time.DateTime), e.Node, name)
			}
			return rows.Flush()
		},
	}
	addFlags(cmd, &addr, new(bool))
	return cmd
}
