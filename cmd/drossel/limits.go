package main

import (
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"strings"

	"github.com/spf13/cobra"
	"go.yaml.in/yaml/v3"
)

func overrideCommand() *cobra.Command {
	cmd := &cobra.Command{
		Aliases: []string{"limits", "overrides"},
		Use:     "override",
		Short:   "Give single keys limits of their own",
		Long: `Limits reads and writes the limits store: what a key of a policy has in place of
what its policy would give it, a tier of the policy, limits of its own, or none.
It lies at the key's owner, has a copy at another node, and is on disk where nodes
have a --data-dir. A change counts at all nodes at once.

  drossel limits set api acme --tier gold
  drossel limits set api acme --rate 500/s --burst 1000
  drossel limits set llm acme gpt-x --limits '[{name: in, rate: 1M/min}]'
  drossel limits get api acme
  drossel limits rm api acme
  drossel limits list --policy api
  drossel limits import customers.csv --policy api

A limit has the name of one of the policy, if the policy has several, and what is not
said of it (its unit, say) is as it is there. The other limits of the key stay as they
are, unless --only is given. So a key with a rate of its own keeps its daily quota.`,
	}
	cmd.AddCommand(limitsListCommand(), limitsGetCommand(), limitsSetCommand(), limitsRemoveCommand(),
		limitsImportCommand())
	return cmd
}

// keyPath is where a key is, of POLICY and the parts of the key.
func keyPath(args []string) string {
	path := "/v1/limits"
	for _, part := range args {
		path += "/" + url.PathEscape(part)
	}
	return path
}

// keyLimits says what a key is to have.
type keyLimits struct {
	tier, rate, burst, quota, name, limits string
	unlimited                              bool
	keepOthers                             bool // limits that are not named stay as they are
}

// json returns it as the store has it.
func (k keyLimits) json() (json.RawMessage, error) {
	ways := 0
	for _, said := range []bool{k.tier != "", k.unlimited, k.rate != "" || k.quota != "", k.limits != ""} {
		if said {
			ways++
		}
	}
	switch {
	case ways != 1 || k.rate != "" && k.quota != "":
		return nil, errors.New("want one of tier, unlimited, rate, quota and limits")
	case k.rate == "" && k.burst != "" || k.rate == "" && k.quota == "" && k.name != "":
		return nil, errors.New("burst and name belong to a rate or quota, of which name is the limit: leave them out")
	case k.tier != "":
		return json.Marshal(map[string]string{"tier": k.tier})
	case k.unlimited:
		return json.RawMessage(`{"unlimited":true}`), nil
	case k.limits != "":
		return k.list()
	}
	limit := make(map[string]string)
	for field, value := range map[string]string{"rate": k.rate, "burst": k.burst, "quota": k.quota, "name": k.name} {
		if value != "" {
			limit[field] = value
		}
	}
	return k.changing([]any{limit})
}

// changing returns limits as the store has them.
func (k keyLimits) changing(limits any) (json.RawMessage, error) {
	all := map[string]any{"limits": limits}
	if _, isMap := limits.(map[string]any); k.keepOthers || isMap { // a map keeps the others if nothing is said, and a list does not
		all["keep_others"] = k.keepOthers
	}
	return json.Marshal(all)
}

// list turns limits that are written as in a policy into JSON. What is wrong with them the node says.
func (k keyLimits) list() (json.RawMessage, error) {
	var all any
	if err := yaml.Unmarshal([]byte(k.limits), &all); err != nil {
		return nil, fmt.Errorf("limits: %w", err)
	}
	text, err := k.changing(all)
	if err != nil {
		return nil, fmt.Errorf("limits: %w", err)
	}
	return text, nil
}

func limitsSetCommand() *cobra.Command {
	var addr string
	var k keyLimits
	var only bool
	cmd := &cobra.Command{
		Use:   "set POLICY KEY...",
		Short: "Give a key a tier, limits of its own, or none",
		Long: `Set gives one key of a policy a tier of the policy (--tier), a limit of its own
(--rate or --quota), several (--limits, as in a policy), or none (--unlimited). The
key has as many parts as the policy has key attributes.

Limits change those of the same name, and the others stay as they are: those that the
key has of its own, of a tier, or of the policy. With --only the key has no others.

The exit code is 0 if it is set, 1 if it is wrong, 2 if no node could be asked.`,
		Args: cobra.MinimumNArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			k.keepOthers = !only
			in, err := k.json()
			if err != nil {
				return err
			}
			return limitsChange(cmd, addr, http.MethodPut, args, in)
		},
	}
	flags := cmd.Flags()
	flags.StringVar(&k.tier, "tier", "", "`NAME` of a tier of the policy")
	flags.StringVar(&k.rate, "rate", "", "`COUNT/PERIOD`, such as 500/s")
	flags.StringVar(&k.burst, "burst", "", "`COUNT` that may come at once (default: the count of the rate)")
	flags.StringVar(&k.quota, "quota", "", "`COUNT/PERIOD` of the calendar, such as 10k/month")
	flags.StringVar(&k.name, "name", "", "`NAME` of the limit, if the policy has several")
	flags.StringVar(&k.limits, "limits", "", "`LIST` of limits as in a policy, such as '[{name: in, rate: 1M/min}]'")
	flags.BoolVar(&k.unlimited, "unlimited", false, "nothing limits the key")
	flags.BoolVar(&only, "only", false, "the key has no other limits than these")
	addChangeFlags(cmd, &addr)
	return cmd
}

func limitsRemoveCommand() *cobra.Command {
	var addr string
	cmd := &cobra.Command{
		Use:   "rm POLICY KEY...",
		Short: "Have a key get what its policy gives it again",
		Args:  cobra.MinimumNArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			return limitsChange(cmd, addr, http.MethodDelete, args, nil)
		},
	}
	addChangeFlags(cmd, &addr)
	return cmd
}

// keyStored is what a node says of one key.
type keyStored struct {
	Number    uint64                          `json:"number"`
	Owner     string                          `json:"owner"`
	Kept      bool                            `json:"kept"`
	Copied    bool                            `json:"copied"`
	Dropped   []string                        `json:"dropped,omitempty"`
	Unchanged bool                            `json:"unchanged"`
	Warning   string                          `json:"warning,omitempty"`
	Error     *struct{ Code, Message string } `json:"error,omitempty"`
}

const alreadySet = "nothing changed: already set"

// limitsChange has a node change what a key has. It does not repeat the key, which may be a secret.
func limitsChange(cmd *cobra.Command, addr, method string, args []string, in any) error {
	var out keyStored
	c := client{addr}
	err := c.ask(cmd.Context(), method, keyPath(args), in, &out)
	if limits, ok := in.(json.RawMessage); ok && err != nil {
		if limits, err = c.withoutKeeping(cmd.Context(), args[0], limits, ofOlderNode(err)); err == nil {
			err = c.ask(cmd.Context(), method, keyPath(args), limits, &out)
		}
	}
	if err != nil {
		return err
	}
	done := "set"
	switch {
	case method == http.MethodDelete && out.Unchanged:
		return printResult(cmd, out, "nothing changed: the key has no stored override\n")
	case method == http.MethodDelete:
		done = "removed"
	case out.Unchanged:
		done = alreadySet
	}
	if err := printResult(cmd, out, "%s at %s%s\n", done, out.Owner, out.safe()); err != nil {
		return err
	}
	if len(out.Dropped) > 0 {
		fmt.Fprintf(cmd.ErrOrStderr(), "drossel: warning: the key is not limited by: %s\n", printable(strings.Join(out.Dropped, ", ")))
	}
	if !out.Kept && !out.Copied {
		fmt.Fprintf(cmd.ErrOrStderr(), "drossel: warning: only in the memory of %s (no --data-dir, no other node): it is lost with that\n", out.Owner)
	}
	return nil
}

// safe says where it is beside.
func (k *keyStored) safe() (text string) {
	if k.Kept {
		text += ", on its disk"
	}
	if k.Copied {
		text += ", with a copy at another node"
	}
	return text
}

func limitsGetCommand() *cobra.Command {
	var addr string
	cmd := &cobra.Command{
		Use:   "get POLICY KEY...",
		Short: "Show what a key has of its own",
		Long: `Get prints what a key has of its own, as JSON. The exit code is 1 if it has
nothing, or there is no such policy, 2 if no node could be asked.`,
		Args: cobra.MinimumNArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			var out struct{ Limits json.RawMessage }
			if err := (client{addr}).ask(cmd.Context(), http.MethodGet, keyPath(args), nil, &out); err != nil {
				return err
			}
			_, err := fmt.Fprintf(cmd.OutOrStdout(), "%s\n", out.Limits)
			return err
		},
	}
	addAddr(cmd, &addr)
	addJSON(cmd) // the output is always JSON
	return cmd
}
