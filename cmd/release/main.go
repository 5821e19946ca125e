// Command release builds the files of a release: binaries, packages, a container image, man pages, an
// SBOM and checksums. Builds are reproducible for a given version of Go. For its usage, see
// cmd/drossel/docs/guides/install.md.
//
// It does not publish or sign anything.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/signal"
	"path/filepath"
	"strings"
	"syscall"
	"time"

	"golang.org/x/mod/semver"
)

const usage = `Usage: go -C cmd/release run . [--out DIR] [--only PLATFORMS] VERSION

Builds the tag VERSION, such as v1.2.3, or HEAD if that tag does not exist yet.

`

// A platform is a GOOS and GOARCH to build for.
type platform struct{ os, arch string }

func (s platform) String() string { return s.os + "/" + s.arch }

var platforms = []platform{
	{"linux", "amd64"}, {"linux", "arm64"},
	{"darwin", "amd64"}, {"darwin", "arm64"},
	{"windows", "amd64"}, {"windows", "arm64"},
}

// A release holds the version and the directories of one build.
type release struct {
	version string    // such as 1.2.3
	time    time.Time // the commit time, used as the time of every file
	source  string    // a clean checkout of the commit
	work    string    // a temporary directory for intermediate files
	out     string    // the output directory
}

// name returns the name of an output file, given its suffix.
func (r *release) name(rest string) string { return "drossel_" + r.version + "_" + rest }

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	if err := run(ctx, os.Args[1:]); err != nil {
		stop()
		if !errors.Is(err, flag.ErrHelp) {
			fmt.Fprintln(os.Stderr, "release:", err)
		}
		os.Exit(2)
	}
}

func run(ctx context.Context, args []string) error {
	flags := flag.NewFlagSet("release", flag.ContinueOnError)
	flags.Usage = func() {
		fmt.Fprint(flags.Output(), usage)
		flags.PrintDefaults()
	}
	out := flags.String("out", "", "output `DIR`, which must be empty (default: bin/VERSION in the clone)")
	only := flags.String("only", "", "`PLATFORMS` to build for, such as linux/amd64,darwin/arm64 (default: all)")
	if err := flags.Parse(args); err != nil {
		return err
	}
	version := "v" + strings.TrimPrefix(flags.Arg(0), "v")
	if flags.NArg() != 1 || semver.Canonical(version) != version {
		flags.Usage()
		return fmt.Errorf("%q is not a version: want one such as v1.2.3 or v1.2.3-rc.1", strings.Join(flags.Args(), " "))
	}
	chosen, err := parsePlatforms(*only)
	if err != nil {
		return err
	}
	work, err := os.MkdirTemp("", "drossel-release-")
	if err != nil {
		return err
	}
	defer os.RemoveAll(work)
	r := &release{version: version[1:], work: work, out: *out}
	if err := r.checkOut(ctx, version); err != nil {
		return err
	}
	return r.build(ctx, chosen)
}

func parsePlatforms(only string) (chosen []platform, err error) {
	if only == "" {
		return platforms, nil
	}
	for name := range strings.SplitSeq(only, ",") {
		i := len(chosen)
		for _, s := range platforms {
			if s.String() == strings.TrimSpace(name) {
				chosen = append(chosen, s)
			}
		}
		if len(chosen) == i {
			return nil, fmt.Errorf("--only: %q is not one of %v", name, platforms)
		}
	}
	return chosen, nil
}

// build writes all files of the release.
func (r *release) build(ctx context.Context, chosen []platform) error {
	if err := r.createOutDir(); err != nil {
		return err
	}
	docs, err := r.docFiles(ctx)
	if err != nil {
		return err
	}
	programs, err := r.buildPrograms(ctx, chosen)
	if err != nil {
		return err
	}
	modules, err := modulesOf(programs)
	if err != nil {
		return err
	}
	licences, err := r.licences(ctx, modules)
	if err != nil {
		return err
	}
	for _, p := range programs {
		if err := r.archive(p, append(docs, licences)); err != nil {
			return err
		}
	}
	if err := r.packages(programs, append(docs, licences)); err != nil {
		return err
	}
	if err := r.image(programs, licences); err != nil {
		return err
	}
	if err := r.npmPackage(ctx); err != nil {
		return err
	}
	if err := r.wheel(); err != nil {
		return err
	}
	if err := r.chart(); err != nil {
		return err
	}
	if err := r.billOfMaterials(modules); err != nil {
		return err
	}
	return r.checksums()
}

// createOutDir creates the output directory, and fails if it is not empty.
func (r *release) createOutDir() error {
	if err := os.MkdirAll(r.out, 0o755); err != nil {
		return err
	}
	if entries, err := os.ReadDir(r.out); err != nil {
		return err
	} else if len(entries) > 0 {
		return fmt.Errorf("%s already has files, such as %s: remove them, or choose another directory with --out",
			r.out, entries[0].Name())
	}
	return nil
}

// workPath returns the path for an intermediate file, and creates its directory.
func (r *release) workPath(name ...string) (string, error) {
	path := filepath.Join(append([]string{r.work}, name...)...)
	return path, os.MkdirAll(filepath.Dir(path), 0o755)
}
