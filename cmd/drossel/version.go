package main

import (
	"fmt"
	"regexp"
	"runtime/debug"

	"github.com/spf13/cobra"

	"github.com/drossel-dev/drossel/bucket/policy"
	"github.com/drossel-dev/drossel/transport"
)

// currentRelease names the release that this source is, or will become.
const currentRelease = "0.8"

// pseudoVersion matches the module version that Go gives to a commit without a tag.
var pseudoVersion = regexp.MustCompile(`[-.]\d{14}-[0-9a-f]{12}\b`)

func versionCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:     "version",
		Short:   "Print the version, peer protocol versions and policy language level",
		Example: "  drossel version",
		Args:    cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			module, goVersion := buildVersions()
			return printResult(cmd, map[string]any{
				"release": currentRelease, "version": module, "go_version": goVersion,
				"min_frame_version": transport.MinVersion, "max_frame_version": transport.MaxVersion,
				"policy_language_level": policy.LanguageLevel(),
			}, "%s\n", version())
		},
	}
	addExplicitJSON(cmd)
	return cmd
}

func buildVersions() (module, goVersion string) {
	if b, ok := debug.ReadBuildInfo(); ok {
		return b.Main.Version, b.GoVersion
	}
	return "(devel)", ""
}

// buildName describes a build with the given module version. Only a tag names the release by itself.
func buildName(module string) string {
	switch {
	case module == "" || module == "(devel)":
		return currentRelease + " (devel)"
	case pseudoVersion.MatchString(module):
		return currentRelease + " (" + module + ")"
	}
	return module
}

// version returns the line that drossel version and --version print. levelFor parses it, in older
// releases too.
func version() string {
	module, goVersion := buildVersions()
	return fmt.Sprintf("drossel %s %s, frames %d to %d, %s %d", buildName(module), goVersion, transport.MinVersion,
		transport.MaxVersion, languageLevel, policy.LanguageLevel())
}
