package main

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"

	"github.com/spf13/cobra"

	"github.com/drossel-dev/drossel/cmd/internal/cli"
	"github.com/drossel-dev/drossel/node/secret"
)

// secretStep is a command that does one step.
type secretStep struct {
	name, short string
	do          func(secret.Set) (secret.Set, error)
	done        string // what is true afterwards
	next        string // what to do when all nodes have the file
}

var secretSteps = []secretStep{
	{
		"add", "Add a new secret, which nodes accept and do not use yet", secret.Set.Add,
		"a new secret is added", "drossel_secret_step is 1 on every node, drossel secret use %s",
	},
	{
		"use", "Have nodes use the new secret, and still accept the old one", secret.Set.Use,
		"the new secret is used, and the old one is still accepted", "drossel_secret_step is 2 on every node, drossel secret remove %s",
	},
	{
		"rm", "Have nodes accept the new secret only", secret.Set.Remove,
		"there is one secret, which is used", "drossel_secret_step is 0 on every node, the old secret is worth nothing",
	},
}

func secretCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "secret",
		Short: "Replace the secret of a cluster while it runs",
		Long: `Secret replaces what is in a --secret-file, in three steps. After each step copy the
file to all nodes, in any order; they read it again within seconds, and no check is
lost. Do the next step when all nodes have it: the metric drossel_secret_step says so.

  drossel secret add FILE       nodes accept a new secret, and use the old one
  drossel secret use FILE       nodes use the new secret, and accept the old one
  drossel secret remove FILE    nodes accept the new secret only

A step that is done already changes nothing. All nodes have to run a version that has
this command before the first step. Limits and what is on disk stay as they are.`,
	}
	for _, step := range secretSteps {
		sub := &cobra.Command{
			Use: step.name + " FILE", Short: step.short, Args: cobra.ExactArgs(1),
			RunE: func(cmd *cobra.Command, args []string) error { return step.run(cmd, args[0]) },
		}
		addJSON(sub)
		cmd.AddCommand(sub)
	}
	return cmd
}

func (s secretStep) run(cmd *cobra.Command, name string) error {
	before, err := secret.Read(name)
	if err != nil {
		return cli.Unknown(err)
	}
	after, err := s.do(before)
	if err != nil {
		return fmt.Errorf("%s: %w", name, err)
	}
	if after.Step() != before.Step() {
		if err := replaceFile(name, after.Text()); err != nil {
			return cli.Unknown(fmt.Errorf("%s is as it was: %w", name, err))
		}
	}
	next := s.next
	if s.name != "rm" {
		next = fmt.Sprintf(next, name)
	}
	result := map[string]any{"file": name, "step": after.Step(), "changed": after.Step() != before.Step()}
	return printResult(cmd, result, "%s: %s\nCopy the file to all nodes. When %s.\n", name, s.done, next)
}

// replaceFile puts another text into a file, which at any moment has one or the other. A link stays one.
func replaceFile(name string, text []byte) error {
	name, err := filepath.EvalSymlinks(name)
	if err != nil {
		return err
	}
	info, err := os.Stat(name)
	if err != nil {
		return err
	}
	f, err := os.CreateTemp(filepath.Dir(name), ".new-*") // readable for its owner alone
	if err != nil {
		return err
	}
	_, err = f.Write(text)
	err = errors.Join(err, keepOwner(f, info), f.Chmod(info.Mode().Perm()), f.Sync(), f.Close())
	if err == nil {
		err = os.Rename(f.Name(), name)
	}
	if err != nil {
		err = errors.Join(err, os.Remove(f.Name()))
	}
	return err
}
