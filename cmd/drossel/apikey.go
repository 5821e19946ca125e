package main

import (
	"bufio"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"
	"sync"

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
	cmd.AddCommand(apiKeyNewCommand(), apiKeyHashCommand(), apiKeySetCommand(), apiKeyRemoveCommand(),
		apiKeyImportCommand(), apiKeyListCommand(), apiKeyGetCommand())
	return cmd
}

func apiKeyHashCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "hash",
		Short: "Print the hashes of the keys on stdin",
		Long: `Reads one key per line and prints its SHA-256 in hex, without contacting a node.
Surrounding spaces and a "Bearer " prefix are ignored. Keys should have at least 128
random bits, because a shorter key can be recovered from its hash.`,
		Example: "  drossel api-key hash < key.txt",
		Args:    cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			lines := bufio.NewScanner(cmd.InOrStdin())
			none := true
			for lines.Scan() {
				key := policy.BareKey(lines.Text())
				if key == "" {
					continue
				}
				none = false
				hash := policy.HashKey(key).String()
				if err := printResult(cmd, map[string]string{"hash": hash}, "%s\n", hash); err != nil {
					return err
				}
			}
			if err := lines.Err(); err != nil {
				return cli.Unknown(err)
			}
			if none {
				return errors.New("no key on stdin: run drossel api-key hash < key.txt")
			}
			return nil
		},
	}
	addExplicitJSON(cmd)
	return cmd
}

// apiKeyChange is what is sent of one key.
type apiKeyChange struct {
	Hash      string   `json:"hash"`
	User      string   `json:"user,omitempty"`
	Tenant    string   `json:"tenant,omitempty"`
	Tier      string   `json:"tier,omitempty"`
	Addresses []string `json:"addresses,omitempty"`
	Revoke    bool     `json:"revoke,omitempty"`
}

// sendAPIKeys sends keys, and returns what a node says of each.
func (c client) sendAPIKeys(cmd *cobra.Command, keys []apiKeyChange) ([]keyStored, error) {
	var out struct{ Results []keyStored }
	err := c.ask(cmd.Context(), http.MethodPost, "/v1/api-keys", map[string]any{"keys": keys}, &out)
	if err == nil && len(out.Results) != len(keys) {
		err = cli.Unknown(fmt.Errorf("the node at %s returned results for %d of %d keys", c.addr, len(out.Results), len(keys)))
	}
	return out.Results, err
}

// changeAPIKey sends one key and prints the result. plain is the key itself if it is new.
func changeAPIKey(cmd *cobra.Command, addr string, k apiKeyChange, plain, done string) error {
	all, err := client{addr}.sendAPIKeys(cmd, []apiKeyChange{k})
	if err != nil {
		return err
	}
	if e := all[0].Error; e != nil {
		if e.Code == "invalid_argument" {
			return errors.New(printable(e.Message))
		}
		return cli.Unknown(errors.New(printable(e.Message)))
	}
	switch r := all[0]; {
	case k.Revoke && r.Unchanged:
		return errors.New("nothing changed: no API key has this hash, or it is revoked already. " +
			"Compute the hash with drossel api-key hash, or find it with drossel api-key list")
	case k.Revoke && r.Warning != "":
		return errors.New("the API key is removed, but requests with it are still admitted, " +
			"except by the LLM proxy: " + printable(r.Warning))
	case r.Unchanged:
		done = alreadySet
	}
	if all[0].Warning != "" {
		fmt.Fprintln(cmd.ErrOrStderr(), "drossel: warning:", printable(all[0].Warning))
	}
	if !all[0].Kept && !all[0].Copied {
		fmt.Fprintf(cmd.ErrOrStderr(), notDurable, all[0].Owner)
	}
	result := struct {
		Key  string `json:"key,omitempty"`
		Hash string `json:"hash"`
		keyStored
	}{plain, k.Hash, all[0]}
	text := fmt.Sprintf("%s at %s%s", done, all[0].Owner, all[0].safe())
	if plain != "" {
		fmt.Fprintln(cmd.ErrOrStderr(), text)
		text = plain
	}
	return printResult(cmd, result, "%s\n", text)
}

func apiKeySetCommand() *cobra.Command {
	var addr string
	var k apiKeyChange
	cmd := &cobra.Command{
		Use:   "set HASH",
		Short: "Assign an existing key to a user, tenant or tier",
		Long: `Replaces all attributes of the key with this hash.

Exit codes: 0 set, 1 invalid input, 2 no node answered.`,
		Example: "  drossel api-key set \"$(drossel api-key hash < key.txt)\" --tenant acme --tier paid",
		Args:    cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			k.Hash = args[0]
			return changeAPIKey(cmd, addr, k, "", "set")
		},
	}
	addOwnerFlags(cmd, &k)
	addChangeFlags(cmd, &addr)
	return cmd
}

func addOwnerFlags(cmd *cobra.Command, k *apiKeyChange) {
	flags := cmd.Flags()
	flags.StringVar(&k.User, "user", "", "`NAME` for the attribute user")
	flags.StringVar(&k.Tenant, "tenant", "", "`NAME` for the attribute tenant")
	flags.StringVar(&k.Tier, "tier", "", "`NAME` for the attribute tier")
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
	var addr, tenant string
	var asJSON bool
	cmd := &cobra.Command{
		Use:     "list",
		Short:   "List API keys by their hashes",
		Long:    "With --json, prints one object per line.",
		Example: "  drossel api-key list --tenant acme",
		Args:    cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			out := wideOut{cmd.OutOrStdout()} // a shortened hash is useless
			rows := newTable(out)
			if !asJSON {
				fmt.Fprintln(rows, apiKeyHeader)
			}
			for keys, err := range (client{addr}).apiKeyPages(cmd.Context(), tenant) {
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
	cmd.Flags().StringVar(&tenant, "tenant", "", "list only tenants that start with `PREFIX`")
	addAddr(cmd, &addr)
	cmd.Flags().BoolVar(&asJSON, "json", false, "print as JSON")
	addIgnoredWide(cmd)
	return cmd
}

var apiKeyColumns = []string{"hash", "user", "tenant", "tier", "addresses", "revoke"}

func apiKeyImportCommand() *cobra.Command {
	var addr string
	cmd := &cobra.Command{
		Use:   "import FILE.csv",
		Short: "Import API keys from a CSV file",
		Long: `A header row near the top names the columns: hash, user, tenant, tier, addresses
(separated by spaces) and revoke (true). Other columns are ignored.

The file may use commas, semicolons or tabs, in UTF-8 or UTF-16; - reads stdin. Rejected
lines are reported and the others are imported. Importing is idempotent.

Exit codes: 0 all lines imported, 1 a line was rejected, 2 no node answered.`,
		Example: "  drossel api-key import keys.csv",
		Args:    cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			in, err := again(cmd.InOrStdin(), args[0])
			if err != nil {
				return cli.Unknown(err)
			}
			defer in.Close()
			im := apiKeyImport{cmd: cmd, client: client{addr}, turns: make(chan struct{}, importers)}
			err = im.read(in)
			im.sending.Wait()
			text := counted(im.set, "key is set", "keys are set") + "\n"
			if im.unchanged > 0 {
				text += counted(im.unchanged, "line changed", "lines changed") + " nothing\n"
			}
			counts := map[string]int{"set": im.set, "unchanged": im.unchanged, "refused": im.refused}
			err = errors.Join(err, printResult(cmd, counts, "%s", text))
			if im.warning != "" {
				fmt.Fprintln(cmd.ErrOrStderr(), "drossel: warning:", printable(im.warning))
			}
			if err = errors.Join(err, im.failure); err == nil && im.refused > 0 {
				err = fmt.Errorf("%s refused", counted(im.refused, "line was", "lines were"))
			}
			return err
		},
	}
	addChangeFlags(cmd, &addr)
	return cmd
}

// apiKeyImport sends the lines of one file, several batches at the same time.
type apiKeyImport struct {
	cmd     *cobra.Command
	client  client
	turns   chan struct{}
	sending sync.WaitGroup

	mu           sync.Mutex // guards:
	set, refused int
	unchanged    int // of those that are set
	warning      string
	failure      error
}

// read reads the file until a node can't be asked. The error is of the file.
func (im *apiKeyImport) read(in io.Reader) error {
	table, err := sheet.Open(in, func(name string) bool { return slices.Contains(apiKeyColumns, columnName(name)) })
	if errors.Is(err, sheet.ErrNoColumns) {
		return fmt.Errorf("%w: want a header row with some of %s", err, strings.Join(apiKeyColumns, ", "))
	}
	if err != nil {
		return cli.Unknown(err)
	}
	var keys []apiKeyChange
	var lines []int
	for !im.failed() {
		row, err := table.Next()
		if bad, ok := errors.AsType[*sheet.RowError](err); ok {
			im.refuse(bad.Line, bad.Err.Error())
			continue
		}
		if err != nil && !errors.Is(err, io.EOF) {
			return cli.Unknown(err)
		}
		if err == nil {
			keys, lines = append(keys, apiKeyOf(table.Columns, row.Values)), append(lines, row.Line)
		}
		if len(keys) == importBatch || err != nil && len(keys) > 0 {
			im.send(keys, lines)
			keys, lines = nil, nil
		}
		if err != nil {
			return nil
		}
	}
	return nil
}

// apiKeyOf returns what a line says. What is wrong with it the node says.
func apiKeyOf(columns, values []string) (k apiKeyChange) {
	for i, value := range values[:min(len(values), len(columns))] {
		switch columnName(columns[i]) {
		case "hash":
			k.Hash = value
		case "user":
			k.User = value
		case "tenant":
			k.Tenant = value
		case "tier":
			k.Tier = value
		case "addresses":
			k.Addresses = strings.Fields(value)
		case "revoke":
			k.Revoke = slices.Contains([]string{"true", "yes"}, strings.ToLower(value))
		}
	}
	return k
}

func (im *apiKeyImport) send(keys []apiKeyChange, lines []int) {
	im.turns <- struct{}{}
	im.sending.Go(func() {
		defer func() { <-im.turns }()
		all, err := im.client.sendAPIKeys(im.cmd, keys)
		if err != nil {
			im.mu.Lock()
			im.failure = err
			im.mu.Unlock()
			return
		}
		for i := range all {
			if e := all[i].Error; e != nil {
				im.refuse(lines[i], e.Message)
				continue
			}
			im.mu.Lock()
			im.set, im.warning = im.set+1, all[i].Warning
			if all[i].Unchanged {
				im.unchanged++
			}
			im.mu.Unlock()
		}
	})
}

func (im *apiKeyImport) refuse(line int, why string) {
	im.mu.Lock()
	defer im.mu.Unlock()
	if im.refused++; im.refused <= importErrors {
		fmt.Fprintf(im.cmd.ErrOrStderr(), "line %d: %s\n", line, printable(why))
	}
}

func (im *apiKeyImport) failed() bool {
	im.mu.Lock()
	defer im.mu.Unlock()
	return im.failure != nil
}
