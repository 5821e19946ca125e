package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"iter"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/drossel-dev/drossel/bucket/policy"
)

func apiKeyGetCommand() *cobra.Command {
	var addr string
	var asJSON bool
	cmd := &cobra.Command{
		Use:   "get HASH",
		Short: "Show whom a key belongs to",
		Long: `Looks in the policy file, and then among the stored keys.

Exit codes: 0 found, 1 unknown or revoked, 2 no node answered.`,
		Example: "  drossel api-key get \"$(drossel api-key hash < key.txt)\"",
		Args:    cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			var hash policy.KeyHash
			if hash.UnmarshalText([]byte(args[0])) != nil { // do not repeat it: it may be the key itself
				return errors.New("HASH must be 64 hexadecimal digits: compute it with drossel api-key hash")
			}
			k, err := client{addr}.findAPIKey(cmd.Context(), hash)
			if err != nil {
				return err
			}
			if asJSON {
				return printJSON(cmd.OutOrStdout(), k)
			}
			rows := newTable(wideOut{cmd.OutOrStdout()})
			fmt.Fprintln(rows, apiKeyHeader)
			k.printRow(rows)
			return rows.Flush()
		},
	}
	addAddr(cmd, &addr)
	cmd.Flags().BoolVar(&asJSON, "json", false, "print as JSON")
	return cmd
}

// findAPIKey returns the key with this hash. As in a check, the policy file takes precedence.
func (c client) findAPIKey(ctx context.Context, hash policy.KeyHash) (k apiKeyChange, err error) {
	set, err := c.policies(ctx)
	if err != nil {
		return k, err
	}
	if set != nil && set.APIKey(hash) != nil {
		listed := set.APIKey(hash)
		k = apiKeyChange{Hash: hash.String(), User: listed.User, Tenant: listed.Tenant, Tier: listed.Tier}
		for _, network := range listed.Addresses {
			k.Addresses = append(k.Addresses, network.String())
		}
		if !listed.ExpiresAt.IsZero() {
			k.ExpiresAt = listed.ExpiresAt.Format(time.RFC3339Nano)
		}
		return k, nil
	}
	var page struct{ Keys []apiKeyChange }
	err = c.ask(ctx, http.MethodGet, "/v1/api-keys?hash="+hash.String(), nil, &page)
	switch {
	case err != nil && strings.Contains(err.Error(), `unknown parameter "hash"`):
		return c.scanForAPIKey(ctx, hash)
	case err != nil:
		return k, err
	case len(page.Keys) == 0:
		return k, errNoAPIKey
	case page.Keys[0].Hash != hash.String(): // a custom store has ignored the parameter
		return c.scanForAPIKey(ctx, hash)
	}
	return page.Keys[0], nil
}

var errNoAPIKey = errors.New("no API key has this hash, or it is revoked")

// scanForAPIKey searches all stored keys, for nodes that cannot look one up.
func (c client) scanForAPIKey(ctx context.Context, hash policy.KeyHash) (k apiKeyChange, err error) {
	for keys, err := range c.apiKeyPages(ctx, "") {
		if err != nil {
			return k, err
		}
		if i := slices.IndexFunc(keys, func(k apiKeyChange) bool { return k.Hash == hash.String() }); i >= 0 {
			return keys[i], nil
		}
	}
	return k, errNoAPIKey
}

// apiKeyPages iterates over the pages of stored keys whose tenant has a prefix. It stops after an error.
func (c client) apiKeyPages(ctx context.Context, tenantPrefix string) iter.Seq2[[]apiKeyChange, error] {
	return func(yield func([]apiKeyChange, error) bool) {
		query := url.Values{}
		if tenantPrefix != "" {
			query.Set("tenant", tenantPrefix)
		}
		for {
			var page struct {
				Keys []apiKeyChange
				Next string
			}
			err := c.ask(ctx, http.MethodGet, "/v1/api-keys?"+query.Encode(), nil, &page)
			if !yield(page.Keys, err) || err != nil || page.Next == "" {
				return
			}
			query.Set("after", page.Next)
		}
	}
}

const apiKeyHeader = "HASH\tUSER\tTENANT\tTIER\tFROM\tEXPIRES"

func (k apiKeyChange) printRow(rows io.Writer) {
	expires := expiryText(k.ExpiresAt)
	if at, err := time.Parse(time.RFC3339, k.ExpiresAt); err == nil && !at.After(time.Now()) {
		expires += " (expired)"
	}
	fmt.Fprintf(rows, "%s\t%s\t%s\t%s\t%s\t%s\n", k.Hash, dash(printable(k.User)), dash(printable(k.Tenant)),
		dash(printable(k.Tier)), dash(strings.Join(k.Addresses, ",")), dash(expires))
}
