package policycmd

import (
	"errors"
	"fmt"
	"os"
	"strings"

	"github.com/spf13/cobra"

	"github.com/drossel-dev/drossel/cmd/internal/cli"
	"github.com/drossel-dev/drossel/cmd/internal/command/output"
	"github.com/drossel-dev/drossel/cmd/internal/starter"
)

func policyInitCommand() *cobra.Command {
	var of, out string
	cmd := &cobra.Command{
		Use:   "init --for " + strings.Join(starter.Names(), "|"),
		Short: "Create a policy file and its tests from a template",
		Long: `Writes a commented policy file, and next to it a file of tests that pass. It never
overwrites a file. The templates are:

` + starter.Table() + ``,
		Example: `  drossel policy init --for api
  drossel policy init --for llm --out -`,
		Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			if of == "" {
				return fmt.Errorf("--for is missing, want %s", strings.Join(starter.Names(), ", "))
			}
			s, err := starter.For(of)
			if err != nil {
				return fmt.Errorf("--for: %w", err)
			}
			if out == "-" {
				return printYAML(cmd, s.Policies("limits.yaml"))
			}
			tests := starter.TestsOf(out)
			if err := writeNew(map[string][]byte{out: s.Policies(out), tests: s.Tests(out)}, out, tests); err != nil {
				return err
			}
			return output.PrintResult(cmd, map[string]string{"policies": out, "tests": tests}, nextSteps, out, tests)
		},
	}
	cmd.Flags().StringVar(&of, "for", "", "`TEMPLATE` to start from: "+strings.Join(starter.Names(), ", "))
	cmd.Flags().StringVar(&out, "out", "limits.yaml",
		"`FILE` to write, with its tests in a file named with _test; - prints only the policies")
	output.AddExplicitJSONFlag(cmd)
	cli.Complete(cmd, "for", starter.Names()...)
	return cmd
}

// writeNew creates all the named files or none. It fails if one already exists.
func writeNew(texts map[string][]byte, names ...string) error {
	for i, name := range names {
		f, err := os.OpenFile(name, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o644)
		if err == nil {
			_, err = f.Write(texts[name])
			err = errors.Join(err, f.Close())
			i++ // this file has to be removed too
		}
		if err == nil {
			continue
		}
		for _, written := range names[:i] {
			err = errors.Join(err, os.Remove(written))
		}
		if errors.Is(err, os.ErrExist) {
			return fmt.Errorf("%s already exists: choose another file with --out", name)
		}
		return cli.Unknown(err)
	}
	return nil
}

const nextSteps = `Created %[1]s (policies) and %[2]s (tests). Edit both, then run:

  drossel policy validate %[1]s
  drossel policy test %[2]s
  drossel serve --policy %[1]s
`

// printYAML prints generated policies, with --json as the field "yaml" of an object.
func printYAML(cmd *cobra.Command, text []byte) error {
	return output.PrintResult(cmd, map[string]string{"yaml": string(text)}, "%s", text)
}
