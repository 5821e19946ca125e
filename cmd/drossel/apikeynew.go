package main

import (
	"errors"

	"github.com/spf13/cobra"

	"github.com/drossel-dev/drossel/bucket/policy"
)

func apiKeyNewCommand() *cobra.Command {
	var addr string
	var k apiKeyChange
	var expiry expiryFlags
	cmd := &cobra.Command{
		Use:   "new",
		Short: "Generate a key for a user or tenant, and print it once",
		Long: `The nodes receive only the key's hash and its first characters, so it cannot be shown again.
The key goes to stdout, and its hash, which drossel api-key rm takes, to stderr.

Exit codes: 0 the key works, 1 invalid input, 2 no node answered.`,
		Example: "  drossel api-key new --tenant acme --tier paid > acme.key",
		Args:    cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) (err error) {
			if k.User == "" && k.Tenant == "" && k.Tier == "" {
				return errors.New("the key needs an owner: set --user, --tenant or --tier")
			}
			if k.ExpiresAt, err = expiry.value(cmd); err != nil {
				return err
			}
			var generated policy.APIKey
			key := generated.Generate()
			k.Hash, k.Hint = generated.Hash.String(), generated.Hint
			return changeAPIKey(cmd, addr, k, key, "hash "+k.Hash+" set")
		},
	}
	addOwnerFlags(cmd, &k)
	expiry.add(cmd, "the key stops working")
	addChangeFlags(cmd, &addr)
	return cmd
}
