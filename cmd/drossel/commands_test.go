package main

import (
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/drossel-dev/drossel/cmd/internal/cli"
	"github.com/drossel-dev/drossel/cmd/internal/command/commandtest"
	"github.com/drossel-dev/drossel/cmd/internal/settings"
)

func TestCommandAliases(t *testing.T) {
	for alias, want := range map[string]string{
		"token ls": "token list", "token create": "token new", "secret remove": "secret rm", "block delete": "block rm",
	} {
		cmd, _, _ := root().Find(strings.Fields(alias))
		if cmd.CommandPath() != "drossel "+want {
			t.Errorf("%q runs %q, want %q", alias, cmd.CommandPath(), want)
		}
	}
}

func TestFormerSettingsAreRefused(t *testing.T) {
	variable := func(name string) string { return settings.Prefix + strings.ToUpper(strings.ReplaceAll(name, "-", "_")) }
	for _, c := range []struct{ command, old, current string }{
		{"serve", "doors", "apis"},
		{"serve", "redis-door", "redis-listen"},
		{"serve", "redis-door-advertise", "redis-advertise"},
		{"serve", "label", "cluster-name"},
		{"serve", "heal", "recover-after"},
		{"serve", "forget", "remove-after"},
		{"serve", "audit-keep", "audit-retention"},
		{"serve", "denials-keep", "denial-retention"},
		{"doctor serve", "no-token-for", "anonymous-roles"},
		{"check", "tls-name", "tls-server-name"},
		{"reserve", "life", "ttl"},
		{"override list", "most", "max-results"},
		{"token new", "for", "expires-in"},
	} {
		cmd, _, _ := root().Find(strings.Fields(c.command))
		if err := cmd.ParseFlags([]string{"--" + c.old, "1"}); err == nil || err.Error() != "unknown flag: --"+c.old {
			t.Errorf("%s --%s: %v", c.command, c.old, err)
		}
		for want, from := range map[string]settings.Sources{
			variable(c.current): {Environ: []string{variable(c.old) + "=1"}},
			c.current:           {Text: []byte(c.old + ": 1")},
		} {
			from.Elsewhere = []string{"for"} // a flag of other commands
			if _, err := settings.Apply(cmd.Flags(), from); err == nil || !strings.Contains(err.Error(), `mean "`+want) {
				t.Errorf("%s with %s: %v, want an error that names %s", c.command, c.old, err, want)
			}
		}
	}
}

func TestUnknownSubcommandFails(t *testing.T) {
	cli.Walk(root(), func(cmd *cobra.Command) {
		if !cmd.HasSubCommands() {
			return
		}
		path := strings.TrimPrefix(cmd.CommandPath(), "drossel")
		for _, line := range []string{
			path + " nosuch", path + " nosuch x", path + " nosuch --help", path + " nosuch --tenant a", "help" + path + " nosuch",
		} {
			s := drossel.Run(t, "", strings.Fields(line)...)
			if s.Code != cli.ExitNo || s.Stdout != "" || !strings.Contains(s.Stderr, `unknown command "nosuch"`) {
				t.Errorf("%s: %+v", line, s)
			}
		}
		if s := drossel.Run(t, "", strings.Fields("help"+path)...); s.Code != cli.ExitYes ||
			!strings.HasPrefix(s.Stdout, cmd.Short) {
			t.Errorf("help%s: %+v", path, s)
		}
	})
}

func TestServeFlagsAreGrouped(t *testing.T) {
	if first := cli.FlagGroups(serveCommand())[0]; first.Title == "Flags" {
		t.Errorf("--%s has no group: add it to organizeFlags in the package server", first.Flags[0].Name)
	}
}

func TestServeHelpTopics(t *testing.T) {
	described := func(args ...string) (flags []string) {
		t.Helper()
		s := drossel.Run(t, "", args...)
		if s.Code != cli.ExitYes {
			t.Fatalf("%s: %+v", args, s)
		}
		for _, m := range regexp.MustCompile(`(?m)^  --([a-z-]+)`).FindAllStringSubmatch(s.Stdout, -1) {
			flags = append(flags, m[1])
		}
		return flags
	}
	if common := described("serve", "--help"); len(common) < 15 || len(common) > 25 {
		t.Errorf("the help describes %d flags, want about 20: %s", len(common), common)
	}
	if !slices.Contains(described("doctor", "serve", "--help"), "json") {
		t.Error("the help of doctor serve lacks --json")
	}

	help := drossel.Run(t, "", "serve", "--help").Stdout
	_, topics, _ := strings.Cut(help, "by topic:\n")
	var byTopic []string
	for _, m := range regexp.MustCompile(`(?m)^  ([a-z]+) `).FindAllStringSubmatch(topics, -1) {
		byTopic = append(byTopic, described("serve", "--help", m[1])...)
	}
	if all := described("serve", "--help", "all"); !slices.Equal(append(byTopic, "config"), all) {
		t.Errorf("the topics have %s, but all flags are %s", byTopic, all)
	}
	serveCommand().Flags().VisitAll(func(f *pflag.Flag) {
		if !f.Hidden && (!slices.Contains(byTopic, f.Name) || !slices.Contains(strings.Fields(help), "--"+f.Name)) {
			t.Errorf("--%s is in no topic, or the help does not name it", f.Name)
		}
	})

	s := drossel.Run(t, "", "serve", "--help", "nosuch")
	if s.Code != cli.ExitNo || s.Stdout != "" || !strings.Contains(s.Stderr, "use node, listener, cluster,") {
		t.Errorf("an unknown topic: %+v", s)
	}
}

func TestEveryCommandHasJSON(t *testing.T) {
	cli.Walk(root(), func(cmd *cobra.Command) {
		path := cmd.CommandPath()
		isGroup := cmd.HasSubCommands() && !cmd.LocalNonPersistentFlags().HasFlags()
		if isGroup || path == "drossel serve" || path == "drossel help" || strings.HasPrefix(path, "drossel completion") {
			return
		}
		if cmd.Flag("json") == nil {
			t.Errorf("%s has no --json", path)
		}
	})
}

func TestOnlyAuditedCommandsOfferReason(t *testing.T) {
	var offering []string
	cli.Walk(root(), func(cmd *cobra.Command) {
		if strings.Contains(cli.Help(cmd), "\n  --reason ") {
			offering = append(offering, strings.TrimPrefix(cmd.CommandPath(), "drossel "))
		}
	})
	slices.Sort(offering)
	want := "api-key import, api-key new, api-key rm, api-key set, " +
		"api-key update, block add, block import, block rm, breaker close, breaker open, credit add, customer import, customer resume, " +
		"customer rm, customer set, customer suspend, forget-key, limits off, limits on, " +
		"members rm, override import, override rm, override set, policy apply, policy rollback, policy withdraw, reset, " +
		"state backup, token new, token rm, upgrade finalize"
	if got := strings.Join(offering, ", "); got != want {
		t.Errorf("--reason is offered by %s", got)
	}
}

func TestPolicyCommand(t *testing.T) {
	s := drossel.Run(t, "", "policy")
	for _, want := range []string{"init", "validate", "explain", "test", "schema", "no node needed"} {
		if s.Code != cli.ExitYes || !strings.Contains(s.Stdout, want) {
			t.Errorf("%q is missing: %+v", want, s)
		}
	}
	drossel.Run(t, "", "policy", "vaildate").Want(t, commandtest.Result{Code: cli.ExitNo, Stdout: "", Stderr: "drossel: unknown command \"vaildate\" for \"drossel policy\": did you mean validate?\n"})
	drossel.Run(t, "", "policy", "zzzzzzzz").Want(t, commandtest.Result{Code: cli.ExitNo, Stdout: "", Stderr: "drossel: unknown command \"zzzzzzzz\" for \"drossel policy\"\n" +
		"Run \"drossel policy --help\" for its commands\n"})
}
