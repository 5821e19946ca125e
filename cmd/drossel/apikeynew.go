package main

import (
	"crypto/rand"
	"errors"

	"github.com/spf13/cobra"

	"github.com/drossel-dev/drossel/bucket/policy"
)

// apiKeyPrefix lets people and secret scanners tell a customer's key from an access token.
const apiKeyPrefix = "drk_"

func apiKeyNewCommand() *cobra.Command {
	var addr string
	var k apiKeyChange
	cmd := &cobra.Command{
		Use:   "new",
		Short: "Generate a key for a user or tenant, and print it once",
		Long: `Generate a random API key, assign it to a user, tenant or tier, and print it. The
nodes receive only its hash, so the key cannot be shown again. Standard output has the
key alone, and standard error has the hash, which drossel api-key rm takes.

  drossel api-key new --tenant acme --tier paid > acme.key

The exit code is 0 if the key works, 1 if a flag is wrong, 2 if no node could be asked.`,
		Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			if k.User == "" && k.Tenant == "" && k.Tier == "" {
				return errors.New("say whose key it is: give --user, --tenant or --tier")
			}
			key := apiKeyPrefix + rand.Text()
			k.Hash = policy.HashKey(key).String()
			return changeAPIKey(cmd, addr, k, key, "hash "+k.Hash+" set")
		},
	}
	addOwnerFlags(cmd, &k)
	addChangeFlags(cmd, &addr)
	return cmd
}
