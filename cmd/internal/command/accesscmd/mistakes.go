package accesscmd

import (
	"cmp"
	"encoding/json"
	"fmt"
	"net/http"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/drossel-dev/drossel/bucket/policy"
	"github.com/drossel-dev/drossel/cmd/internal/cli"
	"github.com/drossel-dev/drossel/cmd/internal/command/bulk"
	"github.com/drossel-dev/drossel/cmd/internal/command/output"
	"github.com/drossel-dev/drossel/cmd/internal/command/remote"
	"github.com/drossel-dev/drossel/node/overview"
)

// Commands refuse some likely typing mistakes that the API accepts, because a program's call may precede the
// customer's first key, or the policies with a new tier. If a lookup fails, the change itself decides.

func addSpellingForce(cmd *cobra.Command) {
	cmd.Flags().Bool("force", false, "accept a new customer whose ID differs from a known one only in case or spaces")
}

func isForced(cmd *cobra.Command) bool {
	force, _ := cmd.Flags().GetBool("force")
	return force && cli.Given(cmd, "force")
}

// checkSpelling refuses an unknown customer whose ID is another spelling of a known one, and reports any other
// that is unknown.
func checkSpelling(cmd *cobra.Command, client remote.Client, id string) error {
	var c overview.Customer
	path, err := customerPath(id)
	if err == nil {
		err = client.AskWithin(cmd.Context(), remote.SlowTimeout, http.MethodGet, path+"?spellings=true", nil, &c)
	}
	switch {
	case err != nil, c.Spellings == nil:
	case c.HasRecord, len(c.Keys) > 0, slices.Contains(c.Spellings, id):
	case len(c.Spellings) > 0 && !isForced(cmd):
		return fmt.Errorf("nothing changed: there is no customer %q, but there is %q: write that, or add --force",
			id, c.Spellings[0])
	default:
		fmt.Fprintf(cmd.ErrOrStderr(), "drossel: note: %s is a new customer, without a record, API key, override or top-up\n",
			output.Printable(id))
	}
	return nil
}

// checkKeySpelling is checkSpelling for the customer in a key of the named policy.
func checkKeySpelling(cmd *cobra.Command, client remote.Client, name string, parts []string) error {
	set, _ := client.Policies(cmd.Context())
	p, err := set.Policy(name)
	if err != nil || len(p.Key) != len(parts) {
		return nil
	}
	for i, part := range p.Key {
		attribute, _, _ := strings.Cut(part, "|")
		if attribute == cmp.Or(set.CustomerAttribute(), "tenant") && !p.Attribute(attribute).Hash {
			return checkSpelling(cmd, client, parts[i])
		}
	}
	return nil
}

// checkTier refuses a tier that the policies of the node do not mention, if they list their tiers.
func checkTier(cmd *cobra.Command, client remote.Client, tier string) error {
	if tier == "" {
		return nil
	}
	set, _ := client.Policies(cmd.Context())
	return unlistedTier(set, tier)
}

func unlistedTier(set *policy.Set, tier string) error {
	listed := set.Definition().Tiers
	if len(listed) == 0 || set.UnknownTier(tier) == "" {
		return nil
	}
	return fmt.Errorf("the policies have no tier %q: write one of %s, or first add it to their tiers",
		tier, output.Printable(strings.Join(listed, ", ")))
}

// withListedTiers returns the parser of an import, which also rejects the lines that checkTier would.
func withListedTiers(
	policies func() (*policy.Set, error), parse func(map[string]string) (bulk.Line, error),
) func(map[string]string) (bulk.Line, error) {
	return func(values map[string]string) (bulk.Line, error) {
		l, err := parse(values)
		var item struct{ Tier string }
		if err != nil || json.Unmarshal(l.Item, &item) != nil || item.Tier == "" {
			return l, err
		}
		set, _ := policies()
		return l, unlistedTier(set, item.Tier)
	}
}
