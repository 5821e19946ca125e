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

const usage = `Usage: go -C cmd/release run . [--out FOLDER] [--only SYSTEMS] VERSION

It builds the tag VERSION, such as v1.2.3, or the last commit if there is no such tag yet.

`

// system is one that programs are built for.
type system struct{ os, arch string }

func (s system) String() string { return s.os + "/" + s.arch }

var systems = []system{
	{"linux", "amd64"}, {"linux", "arm64"}, {"darwin", "amd64"}, {"darwin", "arm64"}, {"windows", "amd64"}, {"windows", "arm64"},
}

// release is what is being built.
type release struct {
	version string    // such as 1.2.3
	time    time.Time // of the commit, and of every file
	source  string    // the folder with the commit
	work    string    // a folder for what is in between
	out     string    // the folder for the result
}

// name is that of a file of the release.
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
	out := flags.String("out", "", "the `FOLDER` for the files, which must not have any (default: bin/VERSION in the clone)")
	only := flags.String("only", "", "the `SYSTEMS` to build for, such as linux/amd64,darwin/arm64 (default: all)")
	if err := flags.Parse(args); err != nil {
		return err
	}
	version := "v" + strings.TrimPrefix(flags.Arg(0), "v")
	if flags.NArg() != 1 || semver.Canonical(version) != version {
		flags.Usage()
		return fmt.Errorf("%q is no version: want one such as v1.2.3 or v1.2.3-rc.1", strings.Join(flags.Args(), " "))
	}
	chosen, err := choose(*only)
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

func choose(only string) (chosen []system, err error) {
	if only == "" {
		return systems, nil
	}
	for name := range strings.SplitSeq(only, ",") {
		i := len(chosen)
		for _, s := range systems {
			if s.String() == strings.TrimSpace(name) {
				chosen = append(chosen, s)
			}
		}
		if len(chosen) == i {
			return nil, fmt.Errorf("--only: %q is none of %v", name, systems)
		}
	}
	return chosen, nil
}

// build writes all files of the release.
func (r *release) build(ctx context.Context, chosen []system) error {
	if err := r.emptyFolder(); err != nil {
		return err
	}
	texts, err := r.texts(ctx)
	if err != nil {
		return err
	}
	programs, err := r.programs(ctx, chosen)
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
		if err := r.archive(p, append(texts, licences)); err != nil {
			return err
		}
	}
	if err := r.packages(programs, append(texts, licences)); err != nil {
		return err
	}
	if err := r.image(programs, licences); err != nil {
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

// emptyFolder makes the folder for the result.
func (r *release) emptyFolder() error {
	if err := os.MkdirAll(r.out, 0o755); err != nil {
		return err
	}
	if there, err := os.ReadDir(r.out); err != nil {
		return err
	} else if len(there) > 0 {
		return fmt.Errorf("%s has files already, such as %s: remove them, or name another folder with --out", r.out, there[0].Name())
	}
	return nil
}

// inWork returns the path of a new file for what is in between.
func (r *release) inWork(name ...string) (string, error) {
	path := filepath.Join(append([]string{r.work}, name...)...)
	return path, os.MkdirAll(filepath.Dir(path), 0o755)
}
