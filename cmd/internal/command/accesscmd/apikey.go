package main

import (
	"bufio"
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"strings"
	"unicode/utf8"

	"github.com/spf13/cobra"

	"github.com/drossel-dev/drossel/bucket/policy"
	"github.com/drossel-dev/drossel/cmd/internal/cli"
	"github.com/drossel-dev/drossel/cmd/internal/sheet"
)

func apiKeyCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "api-key",
		Short: "Manage your customers' API keys",
		Long: `API keys identify your end users. Checks verify them if the policies have a section
"api_keys: {}", and the LLM proxy always does. They differ from the access tokens with
which your services call the nodes (drossel token).

The cluster can hold millions of keys, and stores only their SHA-256 hashes. A change
reaches all nodes within a second.`,
		Example: `  drossel api-key new --tenant acme > key.txt
  drossel api-key list --tenant acme
  drossel api-key rm "$(drossel api-key hash < key.txt)"`,
		Args: cobra.NoArgs,
	}
	cmd.AddCommand(apiKeyNewCommand(), apiKeyHashCommand(), apiKeySetCommand(), apiKeyUpdateCommand(),
		apiKeyRemoveCommand(), apiKeyImportCommand(), apiKeyListCommand(), apiKeyGetCommand())
	return cmd
}

// scanAnyLines is bufio.ScanLines for lines that may also end in a single CR.
func scanAnyLines(data []byte, atEOF bool) (advance int, line []byte, err error) {
	if at := bytes.IndexAny(data, "\r\n"); at >= 0 && at+1 < len(data) && data[at] == '\r' && data[at+1] != '\n' {
		return at + 1, data[:at], nil
	}
	return bufio.ScanLines(data, atEOF)
}

func apiKeyHashCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "hash",
		Short: "Print the hashes of the keys on stdin",
		Long: `Reads one key per line and prints its SHA-256 in hex, without contacting a node.
The text may be UTF-8 or UTF-16. Surrounding spaces and a "Bearer " prefix are ignored.
Keys should have at least 128 random bits, because a shorter key can be recovered from
its hash.`,
		Example: "  drossel api-key hash < key.txt",
		Args:    cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			lines := bufio.NewScanner(sheet.ToUTF8(cmd.InOrStdin()))
			found := false
			lines.Split(scanAnyLines)
			for line := 1; lines.Scan(); line++ {
				key := policy.BareKey(lines.Text())
				if key == "" {
					continue
				}
				if !utf8.ValidString(key) {
					return fmt.Errorf("line %d is not UTF-8: save the keys as UTF-8 text", line)
				}
				if err := checkVisible(key); err != nil {
					return fmt.Errorf("line %d %w", line, err)
				}
				found = true
				hash := policy.HashKey(key).String()
				if err := printResult(cmd, map[string]string{"hash": hash}, "%s\n", hash); err != nil {
					return err
				}
			}
			if err := lines.Err(); err != nil {
				return cli.Unknown(err)
			}
			if !found {
				return errors.New("no key on stdin: run drossel api-key hash < key.txt")
			}
			return nil
		},
	}
	addExplicitJSON(cmd)
	return cmd
}

// An apiKeyChange is an element of POST /v1/api-keys. It sets or revokes one key.
type apiKeyChange struct {
	Hash      string   `json:"hash"`
	User      string   `json:"user,omitempty"`
	Tenant    string   `json:"tenant,omitempty"`
	Tier      string   `json:"tier,omitempty"`
	Addresses []string `json:"addresses,omitempty"`
	ExpiresAt string   `json:"expires_at,omitempty"`
	Revoke    bool     `json:"revoke,omitempty"`
	Name      string   `json:"name,omitempty"`
	Hint      string   `json:"hint,omitempty"`
	CreatedAt string   `json:"created_at,omitempty"` // only in lists
}

// printWriteWarnings prints why a change may be ineffective or get lost.
func printWriteWarnings(cmd *cobra.Command, r *writeResult) {
	if r.Warning != "" {
		fmt.Fprintln(cmd.ErrOrStderr(), "drossel: warning:", printable(r.Warning))
	}
	if !r.Kept && !r.Copied {
		fmt.Fprintf(cmd.ErrOrStderr(), notDurable, r.Owner)
	}
}

// changeAPIKey sends one key and prints the result. plain is the key itself if it is new, and done is
// the verb that reports success.
func changeAPIKey(cmd *cobra.Command, addr string, k apiKeyChange, plain, done string) error {
	if k.Name != "" && !given(cmd, "name") { // the setting of that name is the node's
		k.Name = ""
	}
	item, err := json.Marshal(k)
	if err != nil {
		return err
	}
	results, err := client{addr}.postLines(cmd.Context(), "/v1/api-keys", []importLine{{item: item}}, false)
	if err != nil {
		return err
	}
	r := results[0]
	if e := r.Error; e != nil {
		if k.Hint != "" && strings.Contains(e.Message, `unknown field "hint"`) { // an older node
			k.Hint = ""
			return changeAPIKey(cmd, addr, k, plain, done)
		}
		if e.Code == "invalid_argument" || e.Code == "not_found" {
			return errors.New(printable(e.Message))
		}
		return cli.Unknown(errors.New(printable(e.Message)))
	}
	switch {
	case k.Revoke && r.Unchanged:
		return errors.New("nothing changed: no API key has this hash, or it is revoked already. " +
			"Compute the hash with drossel api-key hash, or find it with drossel api-key list")
	case k.Revoke && r.Warning != "":
		return errors.New("the API key is removed, but requests with it are still admitted, " +
			"except by the LLM proxy: " + printable(r.Warning))
	case r.Unchanged:
		done = alreadySet
	}
	printWriteWarnings(cmd, &r.writeResult)
	result := struct {
		Key  string `json:"key,omitempty"`
		Hash string `json:"hash"`
		writeResult
	}{plain, k.Hash, r.writeResult}
	result.ExpiresAt = k.ExpiresAt
	text := fmt.Sprintf("%s at %s%s%s", done, r.Owner, r.durability(), untilText(k.ExpiresAt))
	if plain != "" {
		fmt.Fprintln(cmd.ErrOrStderr(), text)
		text = plain
	}
	return printResult(cmd, result, "%s\n", text)
}

func apiKeySetCommand() *cobra.Command {
	var addr string
	var k apiKeyChange
	var expiry expiryFlags
	cmd := &cobra.Command{
		Use:   "set HASH",
		Short: "Assign an existing key to a user, tenant or tier",
		Long: `Replaces the owner, tier, networks and expiry of the key with this hash, and warns about
those that it drops. --for or --until alone changes only the expiry. To change other single
fields, use drossel api-key update. For a trial of a tier, use drossel override set.

Exit codes: 0 set, 1 invalid input, 2 no node answered.`,
		Example: "  drossel api-key set \"$(drossel api-key hash < key.txt)\" --tenant acme --tier paid",
		Args:    cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) (err error) {
			k.Hash = args[0]
			if k.ExpiresAt, err = expiry.value(cmd); err != nil {
				return err
			}
			return changeAPIKey(cmd, addr, k, "", "set")
		},
	}
	addOwnerFlags(cmd, &k)
	expiry.add(cmd, "the key stops working")
	addChangeFlags(cmd, &addr)
	return cmd
}

func addOwnerFlags(cmd *cobra.Command, k *apiKeyChange) {
	flags := cmd.Flags()
	flags.StringVar(&k.User, "user", "", "`NAME` for the attribute user")
	flags.StringVar(&k.Tenant, "tenant", "", "`NAME` for the attribute tenant")
	flags.StringVar(&k.Tier, "tier", "", "`NAME` for the attribute tier")
	flags.StringVar(&k.Name, "name", "", "`LABEL` of the key, such as production")
	flags.StringSliceVar(&k.Addresses, "from", nil,
		"`NETWORKS` from which the key may be used, such as 192.0.2.0/24 (default: anywhere)")
}

func apiKeyRemoveCommand() *cobra.Command {
	var addr string
	cmd := &cobra.Command{
		Use:   "rm HASH",
		Short: "Revoke a key",
		Long: `All nodes reject the key within a second.

Exit codes: 0 revoked, 2 no node answered. The code is 1 if there is no such key, or if
it still works because the policy file lists it or the policies do not enforce api_keys.`,
		Example: "  drossel api-key rm \"$(drossel api-key hash < key.txt)\"",
		Args:    cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			return changeAPIKey(cmd, addr, apiKeyChange{Hash: args[0], Revoke: true}, "", "revoked")
		},
	}
	addChangeFlags(cmd, &addr)
	return cmd
}

func apiKeyListCommand() *cobra.Command {
	var addr string
	var owner policy.KeyQuery
	var asJSON bool
	cmd := &cobra.Command{
		Use:     "list",
		Short:   "List API keys by their hashes",
		Long:    "With --json, prints one object per line.",
		Example: "  drossel api-key list --tenant acme",
		Args:    cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			for _, name := range []string{"tenant", "user"} {
				if flag := cmd.Flags().Lookup(name); flag.Changed && flag.Value.String() == "" {
					return fmt.Errorf("--%s is empty: give a name, or omit the flag to list all keys", name)
				}
			}
			out := wideOut{cmd.OutOrStdout()} // a shortened hash is useless
			rows := newTable(out)
			if !asJSON {
				fmt.Fprintln(rows, apiKeyHeader)
			}
			for keys, err := range (client{addr}).apiKeyPages(cmd.Context(), owner) {
				if err != nil {
					return err
				}
				for _, k := range keys {
					if !asJSON {
						k.printRow(rows)
					} else if err := json.NewEncoder(out).Encode(k); err != nil {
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
	cmd.Flags().StringVar(&owner.Tenant, "tenant", "", "list only the keys of the tenant `NAME`")
	cmd.Flags().StringVar(&owner.User, "user", "", "list only the keys of the user `NAME`")
	cmd.Flags().StringVar(&owner.Prefix, "tenant-prefix", "", "list only tenants that start with `PREFIX`")
	addAddr(cmd, &addr)
	cmd.Flags().BoolVar(&asJSON, "json", false, "print as JSON")
	addIgnoredWide(cmd)
	return cmd
}
