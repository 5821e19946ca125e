package main

import (
	"fmt"
	"runtime/debug"

	"github.com/spf13/cobra"

	"github.com/drossel-dev/drossel/bucket/policy"
	"github.com/drossel-dev/drossel/transport"
)

func versionCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:     "version",
		Short:   "Print the version, peer protocol versions and policy language level",
		Example: "  drossel version",
		Args:    cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			release, goVersion := buildVersions()
			return printResult(cmd, map[string]any{
				"version": release, "go_version": goVersion, "policy_language_level": policy.LanguageLevel(),
				"min_frame_version": transport.MinVersion, "max_frame_version": transport.MaxVersion,
			}, "%s\n", version())
		},
	}
	addExplicitJSON(cmd)
	return cmd
}

func buildVersions() (release, goVersion string) {
	if b, ok := debug.ReadBuildInfo(); ok {
		return b.Main.Version, b.GoVersion
	}
	return "(devel)", ""
}

// version returns the line that drossel version and --version print. levelFor parses it, in older
// releases too.
func version() string {
	release, goVersion := buildVersions()
	return fmt.Sprintf("drossel %s %s, frames %d to %d, %s %d", release, goVersion, transport.MinVersion,
		transport.MaxVersion, languageLevel, policy.LanguageLevel())
}
