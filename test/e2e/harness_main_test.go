package e2e

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"go.uber.org/goleak"

	"github.com/drossel-dev/drossel/test/machine"
)

// builds are the files that TestMain builds. Tests get them from binary and swift, so that their
// results are not cached across a change of the program.
var builds struct{ binary, swift string }

// binary returns the program under test, which has the race detector if the tests have it.
func binary() string {
	machine.TrackSource()
	return builds.binary
}

// swift returns the program under test, without the race detector.
func swift() string {
	machine.TrackSource()
	return builds.swift
}

func TestMain(m *testing.M) {
	if settings := os.Getenv(gatewayVariable); settings != "" {
		if err := serveModels(settings); err != nil {
			fmt.Fprintln(os.Stderr, err)
			os.Exit(1)
		}
		os.Exit(0)
	}
	if arguments := os.Getenv(outgoingVariable); arguments != "" {
		fmt.Fprintln(os.Stderr, offerCalls(arguments))
		os.Exit(1)
	}
	if addr := os.Getenv(providerVariable); addr != "" {
		fmt.Fprintln(os.Stderr, serveProvider(addr))
		os.Exit(1)
	}
	if endpoints := os.Getenv(holderVariable); endpoints != "" {
		if err := holdLeases(endpoints); err != nil {
			fmt.Fprintln(os.Stderr, err)
			os.Exit(1)
		}
		os.Exit(0)
	}
	dir, err := os.MkdirTemp("", "drossel-e2e-")
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
	builds.swift = filepath.Join(dir, "drossel")
	builds.binary = builds.swift
	err = build("../..", builds.swift)
	if err == nil && machine.Race {
		builds.binary = filepath.Join(dir, "drossel-race")
		err = build("../..", builds.binary, "-race")
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.RemoveAll(dir)
		os.Exit(1)
	}
	goleak.VerifyTestMain(m, goleak.Cleanup(func(code int) {
		os.RemoveAll(dir)
		os.Exit(code)
	}))
}

// build builds the program from the source in a folder.
func build(source, to string, flags ...string) error {
	args := slices.Concat([]string{"build", "-ldflags=-w", "-o", to}, flags, []string{"./cmd/drossel"})
	cmd := exec.Command("go", args...)
	cmd.Dir = source
	if out, err := cmd.CombinedOutput(); err != nil {
		return fmt.Errorf("go %s: %w\n%s", strings.Join(args, " "), err, out)
	}
	return nil
}
