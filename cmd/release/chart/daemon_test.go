package chart

import (
	"bufio"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/drossel-dev/drossel/test/machine"
)

// patience is how long anything may take that should take seconds at most.
const patience = time.Minute

// built is the program, for all tests of a run.
var built struct {
	once   sync.Once
	folder string
	err    error
}

func TestMain(m *testing.M) {
	code := m.Run()
	if built.folder != "" {
		os.RemoveAll(built.folder)
	}
	os.Exit(code)
}

// program returns the path of drossel, built from this repository.
func program(t *testing.T) string {
	t.Helper()
	built.once.Do(func() {
		if built.folder, built.err = os.MkdirTemp("", "drossel"); built.err != nil {
			return
		}
		build := exec.Command("go", "build", "-o", built.folder, "./cmd/drossel")
		build.Dir = "../../.."
		if out, err := build.CombinedOutput(); err != nil {
			built.err = fmt.Errorf("go build: %w\n%s", err, out)
		}
	})
	if built.err != nil {
		t.Fatal(built.err)
	}
	return filepath.Join(built.folder, "drossel")
}

// command is one of the program. It does not get the settings of this process.
func command(t *testing.T, args ...string) *exec.Cmd {
	t.Helper()
	cmd := exec.CommandContext(t.Context(), program(t), args...)
	cmd.Env = slices.DeleteFunc(os.Environ(), func(s string) bool { return strings.HasPrefix(s, "DROSSEL_") })
	return cmd
}

// run runs a command of the program, and returns its output and exit code.
func run(t *testing.T, args ...string) (out string, code int) {
	t.Helper()
	cmd := command(t, args...)
	text, err := cmd.CombinedOutput()
	if exit, ok := errors.AsType[*exec.ExitError](err); err != nil && !ok {
		t.Fatal(err)
	} else if ok {
		code = exit.ExitCode()
	}
	return string(text), code
}

// accepted checks that drossel serve has nothing against its arguments. One more that is wrong keeps it from opening a port.
func accepted(t *testing.T, args []string) {
	t.Helper()
	out, code := run(t, append(args, "--apis=none")...)
	if code != 1 || strings.Count(out, "\n") != 1 || !strings.HasPrefix(out, `drossel: --apis: unknown API "none"`) {
		t.Errorf("drossel %s: exit code %d\n%s", strings.Join(args, " "), code, out)
	}
}

// node is a running daemon.
type node struct {
	*exec.Cmd
	lines *bufio.Scanner // of its standard output
	log   string         // the file with what it writes to standard error
}

// launch starts a node, which ends with the test.
func launch(t *testing.T, args []string) *node {
	t.Helper()
	log, err := os.Create(filepath.Join(t.TempDir(), "log"))
	if err != nil {
		t.Fatal(err)
	}
	n := &node{Cmd: command(t, args...), log: log.Name()}
	machine.EndWithTests(n.Cmd)
	n.Stderr = log
	out, err := n.StdoutPipe()
	if err != nil {
		t.Fatal(err)
	}
	n.lines = bufio.NewScanner(out)
	if err := n.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		n.Wait() // the context of the test has ended, and it with that
		log.Close()
	})
	return n
}

// ready waits until the node takes checks.
func (n *node) ready(t *testing.T) {
	t.Helper()
	for n.lines.Scan() {
		if strings.HasPrefix(n.lines.Text(), "ready") {
			return
		}
	}
	text, _ := os.ReadFile(n.log)
	t.Fatalf("%q has ended:\n%s", n.Args, text)
}

// end sends SIGTERM and wants the node to leave in order.
func (n *node) end(t *testing.T) {
	t.Helper()
	if err := n.Process.Signal(syscall.SIGTERM); err != nil {
		t.Fatal(err)
	}
	if err := n.Wait(); err != nil {
		t.Errorf("after SIGTERM: %v", err)
	}
}

// address returns one of 127.0.0.0/8 that other processes do not use, another for each number.
func address(t *testing.T, number int) string {
	t.Helper()
	pid := os.Getpid()
	return machine.Loopback(t, fmt.Sprintf("127.%d.%d.%d", 64+number, pid>>8&255, pid&255))
}

// eventually runs a command of the program until its exit code is 0.
func eventually(t *testing.T, args ...string) {
	t.Helper()
	began, again := time.Now(), time.Tick(50*time.Millisecond)
	for ; ; <-again {
		out, code := run(t, args...)
		if code == 0 {
			return
		}
		if time.Since(began) > patience {
			t.Fatalf("drossel %s: exit code %d\n%s", strings.Join(args, " "), code, out)
		}
	}
}

// write writes files into a folder.
func write(t *testing.T, folder string, files map[string][]byte) {
	t.Helper()
	for name, text := range files {
		name = filepath.Join(folder, name)
		if err := errors.Join(os.MkdirAll(filepath.Dir(name), 0o700), os.WriteFile(name, text, 0o600)); err != nil {
			t.Fatal(err)
		}
	}
}
