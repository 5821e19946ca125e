package policycmd

import (
	"context"
	"fmt"
	"io"
	"net/http"

	"github.com/spf13/cobra"

	"github.com/drossel-dev/drossel/bucket/policy"
	"github.com/drossel-dev/drossel/cmd/internal/cli"
	"github.com/drossel-dev/drossel/cmd/internal/command/output"
	"github.com/drossel-dev/drossel/cmd/internal/command/remote"
	"github.com/drossel-dev/drossel/cmd/internal/settings"
	"github.com/drossel-dev/drossel/node/review"
	"github.com/drossel-dev/drossel/transport/web"
)

// explainFlags holds the flags of drossel policy explain.
type explainFlags struct {
	policy, key  string
	attrs, costs []string
	cost         int64
	asJSON       bool
	addr         string
}

func policyExplainCommand() *cobra.Command {
	var f explainFlags
	cmd := &cobra.Command{
		Use:   "explain [FILE]",
		Short: "Explain which policies apply to a request, and why",
		Long: `Shows for each policy in FILE (- reads stdin) whether it matches, which key and limits
it uses, and what the request would cost. Without FILE, it queries the node at --addr,
which also knows the overrides. It consumes no tokens, and hides the values of
attributes with "hash: true".`,
		Example: `  drossel policy explain limits.yaml --attr user=ann --attr route=/v1/things
  drossel policy explain limits.yaml --policy llm --key acme --costs input_tokens=900
  drossel policy explain --policy api --key acme --addr 127.0.0.1:7080`,
		Args: cobra.MaximumNArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			req, err := f.request(cmd)
			if err != nil {
				return err
			}
			if len(args) == 0 {
				x, err := f.ask(cmd.Context(), &req)
				if err != nil {
					return err
				}
				return printExplained(cmd.OutOrStdout(), x, f.asJSON)
			}
			text, err := readText(args[0], cmd.InOrStdin())
			if err != nil {
				return err
			}
			set, err := review.Parse(args[0], text)
			if err != nil {
				return err
			}
			x, err := set.Explain(&req)
			if err != nil {
				return err
			}
			return printExplained(cmd.OutOrStdout(), x, f.asJSON)
		},
	}
	flags := cmd.Flags()
	flags.StringArrayVar(&f.attrs, "attr", nil, "request attribute, as `NAME=VALUE`; may be repeated")
	flags.StringVar(&f.policy, "policy", "",
		"`NAME` of the policy that the request names; only it and those in its \"with\" apply (default: all that "+
			"match)")
	flags.StringVar(&f.key, "key", "", "`KEY` for a policy with one key attribute, instead of that attribute")
	flags.Int64Var(&f.cost, "cost", 1, "`COUNT` of tokens that the request costs")
	flags.StringSliceVar(&f.costs, "costs", nil, "costs for limits that count other units, as `UNIT=COUNT,...`")
	flags.BoolVar(&f.asJSON, "json", false, "print as JSON")
	remote.AddAddrFlags(cmd, &f.addr)
	// --policy is a file for serve and replay, and --key a list of attributes.
	settings.CommandLineOnly(flags, "policy", "key")
	return cmd
}

func (f *explainFlags) request(cmd *cobra.Command) (req policy.Request, err error) {
	req = policy.Request{Policy: f.policy, Key: f.key, Cost: f.cost}
	if req.Attributes, err = remote.ParseAttributes(f.attrs); err != nil {
		return req, err
	}
	if req.Costs, err = remote.ParseAmounts("costs", f.costs); err != nil {
		return req, err
	}
	if req.Costs != nil && !cli.Given(cmd, "cost") {
		req.Cost = 0
	} else if req.Cost < 1 {
		return req, fmt.Errorf("--cost is %d, want 1 or more: explain never consumes tokens", req.Cost)
	}
	return req, nil
}

// ask has the node at --addr explain a request.
func (f *explainFlags) ask(ctx context.Context, req *policy.Request) (x policy.Explained, err error) {
	in := web.Check{Policy: req.Policy, Attributes: req.Attributes, Costs: req.Costs}
	if req.Cost > 0 {
		in.Cost = &req.Cost
	}
	if req.Key != "" {
		in.Key = &req.Key
	}
	err = remote.Client{Addr: f.addr}.Ask(ctx, http.MethodPost, "/v1/policies/explain", in, &x)
	return x, err
}

func printExplained(out io.Writer, x policy.Explained, asJSON bool) error {
	if !asJSON {
		_, err := io.WriteString(out, x.String())
		return err
	}
	return output.PrintJSON(out, x)
}
