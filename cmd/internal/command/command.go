package main

import (
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/drossel-dev/drossel/cmd/internal/cli"
)

func init() { cobra.EnableCommandSorting = false }

// addCommands adds all commands to root, in the groups and the order of its help.
func addCommands(root *cobra.Command) {
	addGroup(root, "Get started", demoCommand(), serveCommand(), statusCommand())
	addGroup(root, "Limit requests", checkCommand(), reserveCommand(), settleCommand(), cancelCommand())
	addGroup(root, "Configure limits and access", policyCommand(), overrideCommand(), breakerCommand(), customerCommand(),
		apiKeyCommand(), creditCommand(), tokenCommand())
	addGroup(root, "Monitor and troubleshoot", topCommand(), whyCommand(), usageCommand(), resetCommand(), doctorCommand(),
		auditCommand(), leasesCommand(), meterCommand())
	addGroup(root, "Manage the cluster", membersCommand(), ringCommand(), upgradeCommand(), secretCommand(), stateCommand(),
		forgetKeyCommand())
	addGroup(root, "Evaluate and migrate", replayCommand(), redisCommand(), differencesCommand())
	addGroup(root, "Other commands", versionCommand())
	root.SetCompletionCommandGroupID("Other commands")
	root.InitDefaultCompletionCmd()
	root.InitDefaultHelpCmd()
	help, _, _ := root.Find([]string{"help"})
	help.Args = func(_ *cobra.Command, args []string) error {
		topic, rest, _ := root.Find(args)
		if topic.HasSubCommands() {
			return noSubcommand(topic, rest)
		}
		return nil
	}
	walk(root, standardize)

	root.SetHelpFunc(func(cmd *cobra.Command, _ []string) {
		if text, err := helpText(cmd); err == nil { // execute reports the error
			fmt.Fprint(cmd.OutOrStdout(), text)
		}
	})
	root.SetFlagErrorFunc(func(cmd *cobra.Command, err error) error {
		if err := unknownSubcommand(cmd); err != nil { // the flag may be one of the intended command
			return err
		}
		return fmt.Errorf("%w\nRun \"%s --help\" for usage", err, cmd.CommandPath())
	})
}

// helpText returns the help of cmd, or of the topic that its parsed arguments name.
func helpText(cmd *cobra.Command) (string, error) {
	if err := unknownSubcommand(cmd); err != nil {
		return "", err
	}
	if cli.HasTopics(cmd) && cmd.Flags().NArg() > 0 {
		return cli.TopicHelp(cmd, cmd.Flags().Arg(0))
	}
	return cli.Help(cmd), nil
}

// addGroup adds commands to parent, whose help lists them under title.
func addGroup(parent *cobra.Command, title string, commands ...*cobra.Command) {
	parent.AddGroup(&cobra.Group{ID: title, Title: title})
	for _, cmd := range commands {
		cmd.GroupID = title
		parent.AddCommand(cmd)
	}
}

// walk calls visit for cmd and all commands below it.
func walk(cmd *cobra.Command, visit func(*cobra.Command)) {
	visit(cmd)
	for _, c := range cmd.Commands() {
		walk(c, visit)
	}
}

// synonyms maps our verbs to those of other tools, which are accepted as aliases.
var synonyms = map[string][]string{"list": {"ls"}, "rm": {"remove", "delete"}, "new": {"create"}}

// withoutSettings annotates a command that reads neither the settings file nor the environment.
const withoutSettings = "without settings"

// standardize gives cmd the behaviour that all commands share.
func standardize(cmd *cobra.Command) {
	cmd.Aliases = append(cmd.Aliases, synonyms[cmd.Name()]...)
	validate := cmd.Args
	switch {
	case cmd.HasSubCommands():
		// Cobra treats any argument of a command that cannot run as a request for help, and succeeds.
		cmd.Args = noSubcommand
		if !cmd.Runnable() {
			cmd.Annotations = map[string]string{withoutSettings: ""}
			cmd.RunE = func(cmd *cobra.Command, _ []string) error { return cmd.Help() }
		}
	case validate != nil && cmd.RunE != nil:
		cmd.Args = func(cmd *cobra.Command, args []string) error {
			if validate(cmd, args) == nil {
				return nil
			}
			if len(args) > 0 && validate(cmd, nil) == nil && validate(cmd, args[:1]) != nil { // it takes none
				return fmt.Errorf("unexpected argument %.8q\nUsage: %s", args[0], cli.Synopsis(cmd)) // it may be a key
			}
			return fmt.Errorf("wrong number of arguments (%d)\nUsage: %s", len(args), cli.Synopsis(cmd))
		}
	}
}

// unknownSubcommand returns an error if cmd has subcommands, and its parsed arguments name none.
func unknownSubcommand(cmd *cobra.Command) error {
	if !cmd.HasSubCommands() {
		return nil
	}
	return noSubcommand(cmd, cmd.Flags().Args())
}

// noSubcommand rejects arguments that remain after cobra has looked for a subcommand of cmd.
func noSubcommand(cmd *cobra.Command, args []string) error {
	if len(args) == 0 {
		return nil
	}
	cmd.SuggestionsMinimumDistance = 2
	if near := slices.Compact(cmd.SuggestionsFor(args[0])); len(near) > 0 && args[0] != "" {
		return fmt.Errorf("unknown command %q for %q: did you mean %s?", args[0], cmd.CommandPath(),
			strings.Join(near, " or "))
	}
	return fmt.Errorf("unknown command %q for %q\nRun \"%[2]s --help\" for its commands", args[0], cmd.CommandPath())
}
