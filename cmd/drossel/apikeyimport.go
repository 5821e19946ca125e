package main

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"sync"
	"unicode"

	"github.com/spf13/cobra"

	"github.com/drossel-dev/drossel/bucket/policy"
	"github.com/drossel-dev/drossel/cmd/internal/english"
)

func apiKeyImportCommand() *cobra.Command {
	var im apiKeyImport
	var expiry expiryFlags
	var dryRun bool
	cmd := &cobra.Command{
		Use:   "import FILE.csv",
		Short: "Import API keys from a CSV file",
		Long: `A header row near the top names the columns, in any case:

  hash                 the SHA-256 of the key, as drossel api-key hash prints it
  user, tenant, tier   its owner
  addresses            the networks from which it may be used (also: from)
  expires_at           when it stops working, such as 2030-01-31 or 2030-01-31T18:00:00Z
  revoke               true revokes the key (also: revoked, disabled, deleted, remove)
  enabled              false revokes the key (also: active)

A line replaces all attributes of its key, so one without an expiry makes it permanent.

` + importHelp,
		Example: `  drossel api-key import keys.csv --dry-run
  drossel api-key import keys.csv`,
		Args: cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) (err error) {
			if im.expiresAt, err = expiry.value(cmd); err != nil {
				return err
			}
			im.stored = sync.OnceValues(func() (map[string]json.RawMessage, error) { return im.listAll(cmd.Context()) })
			return importFile(cmd, args[0], im.format(), dryRun)
		},
	}
	cmd.Flags().BoolVar(&dryRun, "dry-run", false, "only print what would change")
	expiry.add(cmd, "the keys stop working")
	addChangeFlags(cmd, &im.client.addr)
	return cmd
}

// An apiKeyImport reads and sends the lines of drossel api-key import.
type apiKeyImport struct {
	client    client
	expiresAt string                                     // of the lines without one
	stored    func() (map[string]json.RawMessage, error) // the cluster's keys by hash, for a dry run
}

func (im *apiKeyImport) format() importFormat {
	return importFormat{
		columns: importColumns{
			names: []string{"hash", "user", "tenant", "tier", "addresses", expiryColumn, "revoke", "enabled"},
			aliases: withExpiryAliases(map[string]string{
				"from": "addresses", "revoked": "revoke", "disabled": "revoke", "deleted": "revoke", "remove": "revoke",
				"active": "enabled",
			}),
			suspects: []suspectColumn{
				suspectExpiry,
				{regexp.MustCompile(`revo[kc]|disab|delet|remov|suspend|block|banned|locked|inactive|deactiv`), "revoke"},
				{regexp.MustCompile(`enabl|^(is|key)?(active|valid|status|state)$`), "enabled"},
				{regexp.MustCompile(`cidr|network|(allow|white)list|^(allowed|source)?(ip|ips|(ip)?address(es)?)$`), "addresses"},
			},
		},
		checkHeader: func(columns []string) error {
			if !slices.Contains(columns, "hash") {
				return errors.New("no column hash: the file must have the SHA-256 of each key instead of the key: " +
					"compute them with drossel api-key hash")
			}
			return nil
		},
		parse: im.parse, send: im.send, summary: apiKeySummary,
		position: "%s: line %d",
		conflict: "line %d has the same hash with different values, so the key stays as it was: remove one line",
	}
}

func apiKeySummary(c importCounts) (string, map[string]int) {
	text := english.Count(c.applied-c.removed, "key is set", "keys are set") + "\n"
	if c.removed > 0 {
		text += english.Count(c.removed, "key is revoked", "keys are revoked") + "\n"
	}
	if c.unchanged > 0 {
		text += english.Count(c.unchanged, "line changed", "lines changed") + " nothing\n"
	}
	return text, map[string]int{
		"set": c.applied - c.removed, "revoked": c.removed, "unchanged": c.unchanged, "refused": c.refused,
	}
}

// parse reads a line into the form in which nodes list keys, so that equal keys are equal as JSON.
func (im *apiKeyImport) parse(values map[string]string) (l importLine, err error) {
	var k policy.APIKey
	if err := k.Hash.UnmarshalText([]byte(values["hash"])); err != nil {
		return l, fmt.Errorf("hash: %w", err)
	}
	item := apiKeyChange{Hash: k.Hash.String()}
	if item.Revoke, err = isRevoked(values); err == nil && !item.Revoke { // a revocation ignores the other cells
		err = im.readAttributes(&l, values, &k, &item)
	}
	if err == nil {
		l.key, l.removes = item.Hash, item.Revoke
		l.item, err = json.Marshal(item)
	}
	return l, err
}

func isRevoked(values map[string]string) (bool, error) {
	revoked, err := flagValue(values, "revoke")
	text, hasColumn := values["enabled"]
	if revoked || err != nil || !hasColumn {
		return revoked, err
	}
	if text == "" {
		return false, errors.New("enabled is empty, want true or false")
	}
	enabled, err := flagValue(values, "enabled")
	return !enabled, err
}

// readAttributes reads the owner, addresses and expiry of a key into item, and validates them in k.
func (im *apiKeyImport) readAttributes(
	l *importLine, values map[string]string, k *policy.APIKey, item *apiKeyChange,
) (err error) {
	var errs [5]error
	k.User, errs[0] = l.nameValue(values, "user")
	k.Tenant, errs[1] = l.nameValue(values, "tenant")
	k.Tier, errs[2] = l.nameValue(values, "tier")
	if text := values["addresses"]; text != "-" { // as drossel api-key list prints none
		isSeparator := func(r rune) bool { return r == ',' || r == ';' || unicode.IsSpace(r) }
		k.Addresses, errs[3] = policy.ParseAddresses(strings.FieldsFunc(text, isSeparator))
	}
	item.ExpiresAt, errs[4] = expiryValue(values, im.expiresAt)
	item.User = k.User
	item.Tenant = k.Tenant
	item.Tier = k.Tier
	for _, a := range k.Addresses {
		item.Addresses = append(item.Addresses, a.String())
	}
	return cmp.Or(cmp.Or(errs[:]...), k.Validate())
}

func (im *apiKeyImport) send(ctx context.Context, batch []importLine, dryRun bool) ([]importResult, error) {
	if !dryRun {
		return im.client.postLines(ctx, "/v1/api-keys", batch, false)
	}
	stored, err := im.stored()
	results := make([]importResult, len(batch))
	for i, l := range batch {
		r := &results[i]
		r.Was, r.Limits = json.RawMessage(jsonNull), json.RawMessage(jsonNull)
		if was := stored[l.key]; was != nil {
			r.Was = was
		}
		if !l.removes {
			r.Limits = l.item
		}
	}
	return results, err
}

func (im *apiKeyImport) listAll(ctx context.Context) (map[string]json.RawMessage, error) {
	all := make(map[string]json.RawMessage)
	for keys, err := range im.client.apiKeyPages(ctx, policy.KeyQuery{}) {
		for i := 0; err == nil && i < len(keys); i++ {
			k := &keys[i] // an import keeps its name, hint and creation time
			all[k.Hash], err = json.Marshal(apiKeyChange{
				Hash: k.Hash, User: k.User, Tenant: k.Tenant, Tier: k.Tier, Addresses: k.Addresses, ExpiresAt: k.ExpiresAt,
			})
		}
		if err != nil {
			return nil, err
		}
	}
	return all, nil
}
