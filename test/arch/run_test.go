//go:build unix

package arch

import (
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/drossel-dev/drossel/test/machine"
)

// fakeTool replaces the programs that test/run starts. It records its command line, and fails if
// that contains $FAKE_FAILURE. Only the queries of the go command are real.
const fakeTool = `#!/bin/sh
line="${0##*/} $*"
case "$line" in
"go env CC") echo sh; exit ;;
"go list "* | "go env "*) exec "$FAKE_REAL_GO" "$@" ;;
"id -u") echo 0; exit ;;
"npm ci "*) mkdir "$3/node_modules" ;;
"go test "*) echo ok; line="$line mode=$DROSSEL_TEST_MODE" ;;
gofmt*) line=gofmt ;;
esac
printf '%s\t%s\n' "$PWD" "$line" >"$FAKE_LOG/$$"
case "$line" in *"${FAKE_FAILURE:-no failure}"*) exit 1 ;; esac
`

// A scriptRun is the result of test/run with fake tools.
type scriptRun struct {
	output   string
	status   int
	commands []string // those that ran in the root of the repository
}

// runScript runs test/run with fake tools. Commands that contain failure fail, unless it is empty.
func runScript(t *testing.T, failure string, args ...string) scriptRun {
	t.Helper()
	machine.Heavy(t)
	tracked(t) // skips the test outside a checkout
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	realGo, err := exec.LookPath("go")
	must(err)
	tools, log := t.TempDir(), t.TempDir()
	bin := filepath.Join(tools, "bin")
	must(os.Mkdir(bin, 0o700))
	for name := range strings.FieldsSeq("go gofmt npm python python3 ruff mypy micromamba apt-get id") {
		must(os.WriteFile(filepath.Join(bin, name), []byte(fakeTool), 0o700))
	}
	cmd := exec.CommandContext(t.Context(), "test/run", args...)
	cmd.Dir = root
	cmd.Env = append(cmd.Environ(), "PATH="+bin+":"+os.Getenv("PATH"), "DROSSEL_TEST_PYTHON_ENV="+tools,
		"FAKE_REAL_GO="+realGo, "FAKE_LOG="+log, "FAKE_FAILURE="+failure)
	out, err := cmd.CombinedOutput()
	if cmd.ProcessState == nil {
		t.Fatal(err)
	}

	result := scriptRun{output: string(out), status: cmd.ProcessState.ExitCode()}
	top := strings.TrimSpace(run(t, "git", "rev-parse", "--show-toplevel"))
	records, err := os.ReadDir(log)
	must(err)
	for _, record := range records {
		text, err := os.ReadFile(filepath.Join(log, record.Name()))
		must(err)
		if command, ok := strings.CutPrefix(string(text), top+"\t"); ok {
			result.commands = append(result.commands, strings.TrimSpace(command))
		}
	}
	return result
}

// steps returns the steps that were announced, other than the installation.
func (r scriptRun) steps() (steps []string) {
	for line := range strings.Lines(r.output) {
		if step, _, ok := strings.Cut(line, " (after "); ok && !strings.HasSuffix(step, ": prerequisites") {
			steps = append(steps, step)
		}
	}
	return steps
}

// tested returns the packages that were passed to go test together with flag, sorted.
func (r scriptRun) tested(flag string) (packages []string) {
	for _, command := range r.commands {
		args := strings.Fields(command)
		if !strings.HasPrefix(command, "go test ") || !slices.Contains(args, flag) {
			continue
		}
		for _, arg := range args {
			if name, ok := strings.CutPrefix(arg, "./"); ok {
				packages = append(packages, name)
			}
		}
	}
	slices.Sort(packages)
	return packages
}

func TestRunFullExtendsPlain(t *testing.T) {
	plain, full := runScript(t, ""), runScript(t, "", "--full")
	for _, r := range []scriptRun{plain, full} {
		if r.status != 0 {
			t.Fatalf("exit status %d:\n%s", r.status, r.output)
		}
	}
	if !slices.Equal(plain.tested("mode="), []string{"..."}) {
		t.Errorf("the short tests of all packages did not run: %q", plain.commands)
	}
	if !slices.Contains(full.commands, "go vet ./...") {
		t.Errorf("--full did not run vet: %q", full.commands)
	}
	runs := make(map[string]int)
	for _, name := range full.tested("-vet=off") {
		runs[name]++
	}
	for _, name := range full.tested("-race") {
		runs[name]--
	}
	first, all := plain.steps(), full.steps()
	if len(first) == 0 || len(all) <= len(first) || !slices.Equal(first, all[:len(first)]) {
		t.Errorf("the steps of --full are\n%q\nwant these, and then more:\n%q", all, first)
	}

	// A test can learn the mode only from package machine.
	asksForMode := regexp.MustCompile(`machine\.(Full|Few|Some|Seeds|Brief|Trim|Sweep|Heavy)\b`)
	long := full.tested("mode=full")
	for _, p := range list(t, "-find", "./...") {
		name, _ := ours(p.ImportPath)
		if runs[name] != 1 {
			t.Errorf("--full tests %s %d times without the race detector, want once", name, runs[name])
		}
		files, _ := filepath.Glob(filepath.Join(root, name, "*_test.go"))
		for _, file := range files {
			text, err := os.ReadFile(file)
			if err != nil {
				t.Fatal(err)
			}
			if asksForMode.Match(text) && !slices.Contains(long, name) {
				t.Errorf("--full does not run the long tests of %s", file)
			}
		}
	}
	raced := full.tested("-race")
	for _, name := range []string{"node", "node/internal/engine", "node/internal/table", "transport/api", "test/sim"} {
		if !slices.Contains(raced, name) {
			t.Errorf("--full does not test %s with the race detector", name)
		}
	}
}

func TestRunReportsFailedStage(t *testing.T) {
	const stages = "static,long,race,linters,e2e"
	for failure, stage := range map[string]string{
		"gofmt": "static", "go vet": "linters", "ruff check": "linters", "-cpu 1 -timeout": "race",
		"./test/model": "long", "./bucket/lease": "long", "-cpu 1 ./test/sim": "race", "-parallel": "e2e",
	} {
		t.Run(failure, func(t *testing.T) {
			t.Parallel()
			r := runScript(t, failure, "--full", "--stage", stages)
			if r.status != 1 || !strings.HasSuffix(r.output, "To repeat: test/run --full --seed 1 --stage "+stage+"\n") {
				t.Errorf("want status 1 and stage %s, got status %d:\n%s", stage, r.status, r.output)
			}
			if !slices.Contains(r.tested("mode=full"), "test/e2e") {
				t.Error("the last stage did not run")
			}
		})
	}
}

func TestRunStopsWithoutPrerequisites(t *testing.T) {
	r := runScript(t, "npm ci", "--full", "--stage", "e2e")
	if r.status != 1 || len(r.steps()) != 0 {
		t.Errorf("want status 1 and no steps, got status %d:\n%s", r.status, r.output)
	}
}

func TestRunSelectsStage(t *testing.T) {
	r := runScript(t, "", "--full", "--stage", "e2e")
	if got := r.tested("-vet=off"); r.status != 0 || !slices.Equal(got, []string{"test/e2e"}) {
		t.Errorf("tested %q with status %d, want only test/e2e:\n%s", got, r.status, r.output)
	}
	if !slices.ContainsFunc(r.commands, func(c string) bool { return strings.HasSuffix(c, "--silent build") }) {
		t.Errorf("the Node.js client, which the stage needs, was not built: %q", r.commands)
	}
}

func TestRunArguments(t *testing.T) {
	for args, want := range map[string]int{
		"--quick ring ./bucket/...":             0,
		"--quick ./node/limit/examples/cluster": 0, // in another module
		"--quick ./missing":                     1,
		"--quick --race ./ring":                 0,
		"--race":                                2,
		"--quick --full":                        2,
		"./ring":                                2,
		"--stage soak":                          2,
		"--full --stage unit,missing":           2,
		"--stage":                               2,
		"--seed 0":                              2,
	} {
		if r := runScript(t, "", strings.Fields(args)...); r.status != want {
			t.Errorf("test/run %s: exit status %d, want %d:\n%s", args, r.status, want, r.output)
		}
	}
}

func TestWorkflowRunsAllStages(t *testing.T) {
	wantAllStages(t, "test.yml", "--full")
	wantAllStages(t, "weekly.yml", "--all")
}

// The workflows must run the tests with the runtimes that the module and the clients require.
func TestWorkflowsSetUpAllRuntimes(t *testing.T) {
	find := func(file, pattern string) string {
		text, err := os.ReadFile(filepath.Join(root, file))
		found := regexp.MustCompile(pattern).FindSubmatch(text)
		if found == nil {
			t.Fatalf("%s has nothing like %s: %v", file, pattern, err)
		}
		return string(found[1])
	}
	python := find("transport/clients/python/pyproject.toml", `requires-python = ">=(.*)"`)
	if got := find(".python-version", `(.*)`); got != python {
		t.Errorf(".python-version has %s, want %s", got, python)
	}
	for _, file := range []string{".github/workflows/test.yml", ".github/workflows/weekly.yml"} {
		for pattern, want := range map[string]string{
			`image: python:([\d.]+)-`:              python,
			`(?s)container:.*?go-version: "(.*?)"`: find("go.mod", `(?m)^go (\d+\.\d+)`),
			`(?s)container:.*?node-version: (\d+)`: find("transport/clients/node/package.json", `"node": ">=(\d+)`),
		} {
			if got := find(file, pattern); got != want {
				t.Errorf("%s has %s for %s, want %s", file, got, pattern, want)
			}
		}
	}
}

func wantAllStages(t *testing.T, file, mode string) {
	t.Helper()
	workflow, err := os.ReadFile(filepath.Join(root, ".github/workflows", file))
	if err != nil {
		t.Fatal(err)
	}
	var got []string
	for line := range strings.Lines(string(workflow)) {
		if stages, ok := strings.CutPrefix(strings.TrimSpace(line), "- stages: "); ok {
			got = append(got, strings.Split(stages, ",")...)
		}
	}
	want := strings.Fields(run(t, "test/run", mode, "--list"))
	slices.Sort(got)
	slices.Sort(want)
	if !slices.Equal(got, want) {
		t.Errorf("%s runs the stages %q, want %q", file, got, want)
	}
}
