package main

import (
	"bytes"
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"time"
)

// checkOut clones the commit of a version into the work directory, so that uncommitted changes stay
// out of the release. It tags the commit there, because Go derives the programs' version from the
// tag.
func (r *release) checkOut(ctx context.Context, tag string) error {
	root, err := output(ctx, "", "git", "rev-parse", "--show-toplevel")
	if err != nil {
		return fmt.Errorf("a release is built in a clone of the repository: %w", err)
	}
	commit, err := output(ctx, root, "git", "rev-parse", "--verify", "--quiet", "refs/tags/"+tag+"^{commit}")
	if err != nil {
		if commit, err = output(ctx, root, "git", "rev-parse", "HEAD"); err != nil {
			return err
		}
	}
	r.source = filepath.Join(r.work, "source")
	for _, args := range [][]string{
		{"clone", "--quiet", "--no-checkout", "--no-tags", root, r.source},
		{"-C", r.source, "fetch", "--quiet", "--no-tags", "origin", commit},
		{"-C", r.source, "checkout", "--quiet", "--detach", commit},
		{"-C", r.source, "tag", "--no-sign", tag},
	} {
		if _, err := output(ctx, "", "git", args...); err != nil {
			return err
		}
	}
	seconds, err := output(ctx, r.source, "git", "log", "-1", "--format=%ct")
	if err != nil {
		return err
	}
	unix, err := strconv.ParseInt(seconds, 10, 64)
	if err != nil {
		return err
	}
	r.time = time.Unix(unix, 0).UTC()
	if r.out == "" {
		r.out = filepath.Join(root, "bin", tag)
	}
	return nil
}

// output runs a program in dir, and returns its trimmed standard output.
func output(ctx context.Context, dir, program string, args ...string) (string, error) {
	return outputWith(ctx, nil, dir, program, args...)
}

// outputWith is like output, with env added to the environment.
func outputWith(ctx context.Context, env []string, dir, program string, args ...string) (string, error) {
	cmd := exec.CommandContext(ctx, program, args...)
	cmd.Dir, cmd.Env = dir, append(os.Environ(), env...)
	var stderr bytes.Buffer
	cmd.Stderr = &stderr
	out, err := cmd.Output()
	if err != nil {
		return "", fmt.Errorf("%s: %w\n%s", cmd, err, stderr.Bytes())
	}
	return strings.TrimSpace(string(out)), nil
}
