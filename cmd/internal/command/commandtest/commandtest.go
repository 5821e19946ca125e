package commandtest

import (
	"bytes"
	"fmt"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/spf13/cobra"

	"github.com/drossel-dev/drossel/bucket/policy"
	"github.com/drossel-dev/drossel/cmd/drossel/admin"
	"github.com/drossel-dev/drossel/cmd/internal/command"
	"github.com/drossel-dev/drossel/node"
)

// A Program builds a root command. Each run needs its own, because commands store their flags.
type Program func() *cobra.Command

// With returns a program that has only the given commands, and otherwise behaves like drossel.
func With(commands ...func() *cobra.Command) Program {
	return func() *cobra.Command {
		root := &cobra.Command{Use: "drossel"}
		for _, build := range commands {
			root.AddCommand(build())
		}
		command.Prepare(root)
		// A test that expects an error must not pass because its command is missing here.
		root.Args = func(_ *cobra.Command, args []string) error {
			panic(fmt.Sprintf("commandtest: no command for %q: add it to With", args))
		}
		return root
	}
}

// A Result is the exit code and the output of a command.
type Result struct {
	Code           int
	Stdout, Stderr string
}

// Want fails the test unless r equals want.
func (r Result) Want(t *testing.T, want Result) {
	t.Helper()
	if diff := cmp.Diff(want, r); diff != "" {
		t.Error(diff)
	}
}

// Run runs a command in this process.
func (p Program) Run(t *testing.T, stdin string, args ...string) Result {
	t.Helper()
	var stdout, stderr bytes.Buffer
	root := p()
	root.SetArgs(args)
	root.SetIn(strings.NewReader(stdin))
	root.SetOut(&stdout)
	root.SetErr(&stderr)
	code := command.Execute(t.Context(), root)
	return Result{code, stdout.String(), stderr.String()}
}

// LiveNode starts a node whose own policies are text, if any, and points all commands at it. It
// changes to a directory with the files six.yaml, seven.yaml and bad.yaml. The function that it
// returns runs a command, and checks its exit code and parts of its output.
func (p Program) LiveNode(t *testing.T, text string) func(line string, code int, parts ...string) Result {
	t.Helper()
	cfg := node.Config{KeepDenials: time.Hour}
	var err error
	if text != "" {
		if cfg.Policies, err = policy.Parse("limits.yaml", []byte(text)); err != nil {
			t.Fatal(err)
		}
	}
	n, err := node.New(cfg)
	if err == nil {
		err = n.Start(t.Context())
	}
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { n.Close() })
	handler, err := admin.Handler(n, admin.Config{})
	if err != nil {
		t.Fatal(err)
	}
	server := httptest.NewServer(handler)
	t.Cleanup(server.Close)
	t.Setenv("DROSSEL_ADDR", server.URL)
	Chdir(t, map[string]string{
		"six.yaml": PoliciesWithRate("6/h"), "seven.yaml": PoliciesWithRate("7/h"), "bad.yaml": PoliciesWithRate("x"),
	})
	return func(line string, code int, parts ...string) Result {
		t.Helper()
		r := p.Run(t, "", strings.Fields(line)...)
		if r.Code != code {
			t.Errorf("%s: want the exit code %d: %+v", line, code, r)
		}
		for _, part := range parts {
			if !strings.Contains(r.Stdout+r.Stderr, part) {
				t.Errorf("%s: want %q: %+v", line, part, r)
			}
		}
		return r
	}
}

// PoliciesWithRate returns a policy file whose only policy, "api", limits each user to rate.
func PoliciesWithRate(rate string) string {
	return "version: 1\npolicies:\n  api: {key: [user], limits: [{rate: " + rate + "}]}\n"
}

// Chdir changes to a new temporary directory with the given files, until the test ends.
func Chdir(t *testing.T, files map[string]string) {
	t.Helper()
	t.Chdir(t.TempDir())
	for name, text := range files {
		if err := os.MkdirAll(filepath.Dir(name), 0o755); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(name, []byte(text), 0o644); err != nil {
			t.Fatal(err)
		}
	}
}

// WriteFile writes a file that only its owner can read.
func WriteFile(t *testing.T, name, text string) {
	t.Helper()
	if err := os.WriteFile(name, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
}

// Must returns v, and panics if err is not nil.
func Must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}
