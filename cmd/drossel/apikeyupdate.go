package main

import (
	"errors"
	"net/http"

	"github.com/spf13/cobra"

	"github.com/drossel-dev/drossel/bucket/policy"
)

func apiKeyUpdateCommand() *cobra.Command {
	var addr string
	var k apiKeyChange
	var expiry expiryFlags
	var permanent bool
	cmd := &cobra.Command{
		Use:   "update HASH",
		Short: "Change some fields of a key",
		Long: `Fields without a flag stay as they are. An empty value removes a field.

Exit codes: 0 updated, 1 invalid input or no such key, 2 no node answered.`,
		Example: "  drossel api-key update \"$(drossel api-key hash < key.txt)\" --name old --for 7d",
		Args:    cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			hash, err := hashArgument(args[0])
			if err != nil {
				return err
			}
			body := make(map[string]any)
			for flag, value := range map[string]string{"user": k.User, "tenant": k.Tenant, "tier": k.Tier, "name": k.Name} {
				if given(cmd, flag) {
					body[flag] = value
				}
			}
			if given(cmd, "from") {
				body["addresses"] = append([]string{}, k.Addresses...)
			}
			switch at, err := expiry.value(cmd); {
			case err != nil:
				return err
			case at != "" && permanent:
				return errors.New("--permanent cannot be combined with --for or --until")
			case at != "" || permanent:
				body["expires_at"] = at
			case len(body) == 0:
				return errors.New("nothing to change: set a flag such as --tier, --name or --for")
			}
			var r struct {
				Key policy.APIKey `json:"key"`
				writeResult
			}
			err = client{addr}.askWithin(cmd.Context(), slowAskTimeout, http.MethodPatch, "/v1/api-keys/"+hash.String(), body, &r)
			if err != nil {
				return err
			}
			printWriteWarnings(cmd, &r.writeResult)
			return printResult(cmd, r, "updated at %s%s%s\n", r.Owner, r.durability(), untilText(optionalTime(r.Key.ExpiresAt)))
		},
	}
	addOwnerFlags(cmd, &k)
	expiry.add(cmd, "the key stops working")
	cmd.Flags().BoolVar(&permanent, "permanent", false, "remove the key's expiry")
	addChangeFlags(cmd, &addr)
	return cmd
}
