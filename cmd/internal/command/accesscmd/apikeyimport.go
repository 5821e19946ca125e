package accesscmd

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
	"github.com/drossel-dev/drossel/cmd/internal/command/bulk"
	"github.com/drossel-dev/drossel/cmd/internal/command/remote"
	"github.com/drossel-dev/drossel/cmd/internal/english"
)

func apiKeyImportCommand() *cobra.Command {
	var im apiKeyImport
	var expiry remote.ExpiryFlags
	var dryRun bool
	cmd := &cobra.Command{
		Use:   "import FILE.csv",
		Short: "Import API keys from a CSV file",
		Long: `A header row near the top names the columns, in any case:

  hash                 the SHA-256 of the key, as drossel api-key hash prints it
  user, tenant, tier   its owner (tier also: plan)
  customer             the default for tenant or user, whichever identifies customers
  name                 a label
  addresses            the networks from which it may be used (also: from)
  expires_at           when it stops working, such as 2030-01-31 or 2030-01-31T18:00:00Z
  revoke               true revokes the key (also: revoked, disabled, deleted, remove)
  enabled              false revokes the key (also: active)

An empty cell keeps the stored value. A line for a key that was revoked is refused, and
the key stays revoked.

` + bulk.Help,
		Example: `  drossel api-key import keys.csv --dry-run
  drossel api-key import keys.csv`,
		Args: cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) (err error) {
			if im.expiresAt, err = expiry.Value(cmd); err != nil {
				return err
			}
			im.stored = sync.OnceValues(func() (map[string]apiKeyChange, error) { return im.listAll(cmd.Context()) })
			im.policies = bulk.LazyPolicies(cmd.Context(), im.client.Addr)
			return bulk.Import(cmd, args[0], im.format(), dryRun)
		},
	}
	cmd.Flags().BoolVar(&dryRun, "dry-run", false, "only print what would change")
	expiry.Add(cmd, "the keys stop working")
	remote.AddChangeFlags(cmd, &im.client.Addr)
	return cmd
}

// An apiKeyImport reads and sends the lines of drossel api-key import.
type apiKeyImport struct {
	client    remote.Client
	expiresAt string                                  // of the lines without one
	stored    func() (map[string]apiKeyChange, error) // the cluster's keys by hash, for a dry run
	policies  func() (*policy.Set, error)
}

func (im *apiKeyImport) format() bulk.Format {
	return bulk.Format{
		Columns: bulk.Columns{
			Names: []string{
				"hash", "user", "tenant", "customer", "tier", "name", "addresses",
				bulk.ExpiryColumn, "revoke", "enabled",
			},
			Aliases: bulk.WithExpiryAliases(map[string]string{
				"from": "addresses", "revoked": "revoke", "disabled": "revoke", "deleted": "revoke", "remove": "revoke",
				"active": "enabled", "plan": "tier", "customerid": "customer", "keyname": "name",
			}),
			Optional: []string{"customer", "customerid", "name", "keyname", "plan"},
			Suspects: []bulk.SuspectColumn{
				bulk.SuspectExpiry,
				{Pattern: bulk.NegatedRestriction, Column: "enabled"},
				{Pattern: bulk.NegatedPermission, Column: "revoke"},
				{
					Pattern: regexp.MustCompile(`revo[kc]|disab|delet|remov|suspend|block|banned|locked|archiv`),
					Column:  "revoke",
				},
				{Pattern: regexp.MustCompile(`enabl|^(is|key|apikey)?(active|valid|status|state)$`), Column: "enabled"},
				{
					Pattern: regexp.MustCompile(
						`cidr|network|iprange|iprestrict|(allow|white)list|^(allowed|source)?(ip|ips|(ip)?address(es)?)$`),
					Column: "addresses",
				},
			},
		},
		CheckHeader: func(columns []string) error {
			if !slices.Contains(columns, "hash") {
				return errors.New("no column hash: the file must have the SHA-256 of each key instead of the key: " +
					"compute them with drossel api-key hash")
			}
			return nil
		},
		Parse: withListedTiers(im.policies, im.parse), Send: im.send, Summary: apiKeySummary,
		Position: "%s: line %d",
		Conflict: "line %d has the same hash with different values, so the key stays as it was: remove one line",
	}
}

func apiKeySummary(c bulk.Counts) (string, map[string]int) {
	text := english.Count(c.Applied-c.Removed, "key is set", "keys are set") + "\n"
	if c.Removed > 0 {
		text += english.Count(c.Removed, "key is revoked", "keys are revoked") + "\n"
	}
	if c.Unchanged > 0 {
		text += english.Count(c.Unchanged, "line changed", "lines changed") + " nothing\n"
	}
	return text, map[string]int{
		"set": c.Applied - c.Removed, "revoked": c.Removed, "unchanged": c.Unchanged, "refused": c.Refused,
	}
}

// parse reads a line into the form in which nodes list keys, so that equal keys are equal as JSON.
func (im *apiKeyImport) parse(values map[string]string) (l bulk.Line, err error) {
	var k policy.APIKey
	if err := k.Hash.UnmarshalText([]byte(values["hash"])); err != nil {
		return l, fmt.Errorf("hash: %w", err)
	}
	item := apiKeyChange{Hash: k.Hash.String()}
	item.Revoke, err = bulk.IsSwitchedOff(values, "revoke", "enabled")
	if err == nil && !item.Revoke { // a revocation ignores the other cells
		err = im.readAttributes(&l, values, &k, &item)
	}
	if err == nil {
		l.Key, l.Removes = item.Hash, item.Revoke
		l.Item, err = json.Marshal(item)
	}
	return l, err
}

// readAttributes reads the owner, addresses and expiry of a key into item, and validates them in k.
func (im *apiKeyImport) readAttributes(
	l *bulk.Line, values map[string]string, k *policy.APIKey, item *apiKeyChange,
) (err error) {
	var errs [7]error
	k.User, errs[0] = l.NameValue(values, "user")
	k.Tenant, errs[1] = l.NameValue(values, "tenant")
	k.Tier, errs[2] = l.NameValue(values, "tier")
	if text := values["addresses"]; text != "-" { // as drossel api-key list prints none
		isSeparator := func(r rune) bool { return r == ',' || r == ';' || unicode.IsSpace(r) }
		k.Addresses, errs[3] = policy.ParseAddresses(strings.FieldsFunc(text, isSeparator))
	}
	item.ExpiresAt, errs[4] = bulk.ExpiryValue(values, im.expiresAt)
	k.Name, errs[5] = l.NameValue(values, "name")
	k.Name = strings.Map(plainSpace, k.Name) // it is only shown, whereas requests must match the others
	errs[6] = im.readCustomer(l, values, k)
	item.Name = k.Name
	item.User = k.User
	item.Tenant = k.Tenant
	item.Tier = k.Tier
	for _, a := range k.Addresses {
		item.Addresses = append(item.Addresses, a.String())
	}
	return cmp.Or(cmp.Or(errs[:]...), k.Validate())
}

// plainSpace replaces a non-breaking or other special space by an ordinary one.
func plainSpace(r rune) rune {
	if unicode.Is(unicode.Zs, r) {
		return ' '
	}
	return r
}

// readCustomer sets the attribute of k that identifies customers, if the line names one and that
// attribute is empty. Beside a tenant or user, the column may be a mere description.
func (im *apiKeyImport) readCustomer(l *bulk.Line, values map[string]string, k *policy.APIKey) error {
	customer, err := l.NameValue(values, "customer")
	if customer == "" {
		return err
	}
	set, err := im.policies()
	if err != nil {
		return bulk.Fatal(fmt.Errorf("cannot read in the policies what a customer is: "+
			"rename the column customer to tenant or user: %w", err))
	}
	attribute := cmp.Or(set.CustomerAttribute(), "tenant")
	field := map[string]*string{"tenant": &k.Tenant, "user": &k.User}[attribute]
	if field == nil && k.Tenant+k.User != "" {
		return nil
	}
	if field == nil {
		return bulk.Fatal(fmt.Errorf("the policies identify customers by %s, which an API key cannot have: "+
			"rename the column customer to tenant or user", attribute))
	}
	*field = cmp.Or(*field, customer)
	return nil
}

func (im *apiKeyImport) send(ctx context.Context, batch []bulk.Line, dryRun bool) ([]bulk.Result, error) {
	results, err := bulk.PostLines(ctx, im.client, partialKeysPath, batch, dryRun)
	if err != nil || !dryRun {
		return results, err
	}
	return results, im.describe(batch, results)
}

// describe adds to the results of a dry run what each key is before and after its line.
func (im *apiKeyImport) describe(batch []bulk.Line, results []bulk.Result) error {
	stored, err := im.stored()
	for i, l := range batch {
		r := &results[i]
		r.Was, r.Limits = json.RawMessage(bulk.JSONNull), json.RawMessage(bulk.JSONNull)
		k, known := stored[l.Key]
		if known {
			r.Was, _ = json.Marshal(k) // it has only strings
		}
		k.Addresses = slices.Clone(k.Addresses)
		if err := json.Unmarshal(l.Item, &k); err != nil { // this keeps the fields that the line omits
			return err
		}
		if !l.Removes {
			r.Limits, _ = json.Marshal(k)
		}
	}
	return err
}

func (im *apiKeyImport) listAll(ctx context.Context) (map[string]apiKeyChange, error) {
	all := make(map[string]apiKeyChange)
	for keys, err := range apiKeyPages(ctx, im.client, policy.KeyQuery{}) {
		if err != nil {
			return nil, err
		}
		for _, k := range keys {
			k.Hint, k.CreatedAt = "", "" // an import keeps them
			all[k.Hash] = k
		}
	}
	return all, nil
}
