package e2e

import (
	"bytes"
	"context"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"runtime"
	"strings"
	"testing"
	"time"

	"github.com/drossel-dev/drossel/test/machine"
)

// pages are those for users that the README leads to.
var pages = []string{
	"cmd/drossel/docs/guides/write-policies.md",
	"cmd/drossel/docs/guides/overrides.md",
	"cmd/drossel/docs/guides/login.md",
	"cmd/drossel/docs/guides/testing.md",
	"cmd/drossel/docs/guides/billing.md",
	"cmd/drossel/docs/guides/strict-limits.md",
	"cmd/drossel/docs/guides/backup.md",
	"cmd/drossel/docs/reference/redis-listener.md",
	"test/README.md",
}

// block is a fenced one of a page.
type block struct{ page, text string }

// blocksOf returns the blocks of one language.
func blocksOf(t *testing.T, language string, pages ...string) (all []block) {
	t.Helper()
	for _, page := range pages {
		text, err := os.ReadFile(filepath.Join(repo(t), page))
		if err != nil {
			t.Fatal(err)
		}
		all = append(all, blocksIn(language, page, string(text))...)
	}
	return all
}

// blocksIn returns the blocks of one language in a part of a page.
func blocksIn(language, page, text string) (all []block) {
	for _, m := range regexp.MustCompile("(?ms)^```"+language+"\n(.*?)^```").FindAllStringSubmatch(text, -1) {
		all = append(all, block{page, m[1]})
	}
	return all
}

func repo(t *testing.T) string {
	t.Helper()
	out, err := exec.Command("go", "env", "GOMOD").Output()
	if err != nil {
		t.Fatal(err)
	}
	return filepath.Dir(strings.TrimSpace(string(out)))
}

// apart is a command of bash in a network namespace with nothing but 127.0.0.1, which is the one address that every Unix machine has. Who is not
// root is it there, if the system permits that.
func apart(ctx context.Context, t *testing.T, script string) *exec.Cmd {
	t.Helper()
	if runtime.GOOS != "linux" {
		machine.Lacks(t, "network namespaces", "run on Linux")
	}
	args := []string{"--net", "--pid", "--fork", "--kill-child", "--mount-proc"}
	if os.Getuid() != 0 {
		args = append(args, "--user", "--map-root-user")
	}
	machine.Program(t, "unshare")
	machine.Program(t, "ip")
	machine.Program(t, "curl")
	args = append(args, "bash", "-euo", "pipefail", "-c")
	const begin = "ip link set lo up; ip -4 addr flush dev lo; ip addr add 127.0.0.1/32 dev lo\n" // Linux has all of 127.0.0.0/8
	if out, err := exec.CommandContext(ctx, "unshare", append(args, begin)...).CombinedOutput(); err != nil {
		t.Logf("unshare: %v: %s", err, out)
		machine.Lacks(t, "the right to make network namespaces", "run as root on Linux")
	}
	cmd := exec.CommandContext(ctx, "unshare", append(args, begin+script)...)
	cmd.Dir = t.TempDir() // a daemon creates its data directory there
	// On a machine with other work 250 ms may pass before an owner answers; the commands show who decides, not how fast.
	cmd.Env = append(os.Environ(), "DROSSEL_DEADLINE=10s", endsAtOnce)
	cmd.WaitDelay = 10 * time.Second
	return cmd
}

// checkout copies the files that a clone of the repository has into a new directory named drossel.
func checkout(t *testing.T) string {
	t.Helper()
	from, to := repo(t), filepath.Join(t.TempDir(), "drossel")
	list, err := exec.Command("git", "-C", from, "ls-files", "-z", "-co", "--exclude-standard").Output()
	if err != nil {
		t.Fatal(err)
	}
	for name := range strings.SplitSeq(strings.TrimSuffix(string(list), "\x00"), "\x00") {
		text, err := os.ReadFile(filepath.Join(from, name))
		if os.IsNotExist(err) {
			continue // deleted, and not yet committed
		}
		if err != nil {
			t.Fatal(err)
		}
		if err := os.MkdirAll(filepath.Dir(filepath.Join(to, name)), 0o755); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(filepath.Join(to, name), text, 0o755); err != nil {
			t.Fatal(err)
		}
	}
	return to
}

// says are parts of commands, and what is printed by them.
var says = map[string][]string{
	"drossel --version":         {"drossel 0.", " (devel) go1.", ", frames "},
	"drossel demo":              {"Over-admitted:  0"},
	"drossel replay access.log": {"denied at least once"},
	"drossel state verify":      {"2 of 5 left"},
	"override import":           {"99 of 100 left", "2 set, 0 refused"},
	"policy explain llm":        {" 0 failed", "takes 0.00375 price"},
	"reset account ann":         {"401 401 204 401 401 401 401 401 refusal:banned", "was banned", "after the reset: 204"},
	"policy rollback":           {"revision 3 (", "1 of 5 left"},
}

// try runs a block of commands.
func (b block) try(t *testing.T, dir string, env ...string) {
	if strings.Contains(b.text, "redis-server") {
		machine.Program(t, "redis-server")
	}
	if strings.Contains(b.text, "--llm-upstream") {
		b.text = withMockProvider(t, b.text)
	}
	ctx, cancel := context.WithTimeout(t.Context(), scriptTimeout)
	defer cancel()
	cmd := apart(ctx, t, regexp.MustCompile(`(?m)^test/run.*$`).ReplaceAllString(b.text, "")) // test/run is what runs this
	cmd.Dir, cmd.Env = dir, append(cmd.Env, env...)
	out, err := cmd.CombinedOutput()
	t.Logf("%s", out)
	if err != nil {
		t.Fatal(err)
	}
	for part, wants := range says {
		for _, want := range wants {
			if strings.Contains(b.text, part) && !bytes.Contains(out, []byte(want)) {
				t.Errorf("%s does not say %q", part, want)
			}
		}
	}
}

// newcomer returns the environment of a user who has only Go. Installed programs and downloaded
// modules go to a temporary directory. The module proxy is the local download cache, so it serves
// the dependencies of Drossel but not Drossel itself.
func newcomer(t *testing.T) []string {
	t.Helper()
	if out, err := exec.CommandContext(t.Context(), "go", "mod", "download").CombinedOutput(); err != nil {
		t.Logf("go mod download: %v: %s", err, out)
		machine.Lacks(t, "the modules that this one requires", "run go mod download, with access to a module proxy")
	}
	out, err := exec.CommandContext(t.Context(), "go", "env", "GOMODCACHE", "GOCACHE").Output()
	if err != nil {
		t.Fatal(err)
	}
	modules, cache, _ := strings.Cut(strings.TrimSpace(string(out)), "\n")
	home := t.TempDir()
	return []string{
		"HOME=" + home,
		"GOPATH=" + filepath.Join(home, "go"),
		"GOMODCACHE=" + filepath.Join(home, "go", "pkg", "mod"),
		"GOBIN=" + filepath.Join(home, "go", "bin"),
		"GOCACHE=" + cache,
		"GOENV=off", "GOWORK=off", "GOTOOLCHAIN=local", "GOSUMDB=off", "GOPRIVATE=", "GONOPROXY=none",
		"GOPROXY=file://" + filepath.ToSlash(modules) + "/cache/download",
		"CGO_ENABLED=0", // the user has no C compiler
		// Compiled packages are reused in any directory and by releases, linking is faster, and the test can
		// delete the modules.
		"GOFLAGS=-trimpath -ldflags=-w -modcacherw",
		"PATH=" + filepath.Join(home, "go", "bin") + string(filepath.ListSeparator) + os.Getenv("PATH"),
	}
}

// A quickStart holds the fenced blocks of a page.
type quickStart struct {
	files    map[string]string // by name
	commands string            // the script of the page
	output   []string          // the lines of all text blocks
}

// quickStartBlock matches a fenced block, and the file name in an "as `NAME`:" before it.
var quickStartBlock = regexp.MustCompile("(?ms)(?:as `([^`\n]+)`:\n\n)?^```(\\w*)\n(.*?)^```$")

func readQuickStart(t *testing.T, page string) quickStart {
	t.Helper()
	text, err := os.ReadFile(filepath.Join(repo(t), "cmd/drossel/docs/start", page))
	if err != nil {
		t.Fatal(err)
	}
	return parseQuickStart(t, string(text))
}

func parseQuickStart(t *testing.T, text string) quickStart {
	t.Helper()
	start := quickStart{files: make(map[string]string), commands: scriptOf(text)}
	for _, m := range quickStartBlock.FindAllStringSubmatch(text, -1) {
		switch name, language, body := m[1], m[2], m[3]; {
		case name != "":
			start.files[name] = body
		case language == "sh":
		case language == "text":
			start.output = append(start.output, strings.Split(strings.TrimSpace(body), "\n")...)
		default:
			t.Fatalf("this block is neither a file to save, nor commands, nor output, so it is not tested:\n%s", body)
		}
	}
	if start.commands == "" || len(start.output) == 0 {
		t.Fatal("the page has no commands, or shows no output")
	}
	return start
}

// follow saves the files, runs setup and the commands, and returns what they print.
func (q quickStart) follow(t *testing.T, setup string) string {
	t.Helper()
	home := t.TempDir()
	dir := filepath.Join(home, "empty")
	if err := os.Mkdir(dir, 0o755); err != nil {
		t.Fatal(err)
	}
	if err := os.Symlink(repo(t), filepath.Join(home, "drossel")); err != nil {
		t.Fatal(err)
	}
	for name, text := range q.files {
		// As apart does for daemons: on a busy machine, a fallback must not decide for a slow owner.
		text = strings.Replace(text, "limit.Cluster{", "limit.Cluster{Deadline: 10e9, ", 1)
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	env := []string{
		"XDG_CONFIG_HOME=" + home, "XDG_DATA_HOME=" + home, // Caddy writes there
		"PATH=" + filepath.Dir(swift()) + string(filepath.ListSeparator) + os.Getenv("PATH"),
	}
	if q.files["main.go"] != "" {
		// TestReadme starts with an empty module cache. Filling another would only take time.
		modules, err := exec.CommandContext(t.Context(), "go", "env", "GOMODCACHE").Output()
		if err != nil {
			t.Fatal(err)
		}
		env = append(newcomer(t), "GOMODCACHE="+strings.TrimSpace(string(modules)))
	}
	script := q.commands
	if strings.Contains(script, "--llm-upstream") {
		script = withMockProvider(t, script)
	}
	ctx, cancel := context.WithTimeout(t.Context(), scriptTimeout)
	defer cancel()
	cmd := apart(ctx, t, setup+script)
	cmd.Dir, cmd.Env = dir, append(cmd.Env, env...)
	out, err := cmd.CombinedOutput()
	t.Logf("%s", out)
	if err != nil {
		t.Fatal(err)
	}
	return string(out)
}

// firstMissing returns the first of lines that out does not contain in that order. "…" matches any text
// within a line.
func firstMissing(out string, lines []string) (line string, ok bool) {
	for _, line := range lines {
		pattern := `(?m)^` + strings.ReplaceAll(regexp.QuoteMeta(line), "…", ".+") + `\s*?$`
		at := regexp.MustCompile(pattern).FindStringIndex(out)
		if at == nil {
			return line, true
		}
		out = out[at[1]:]
	}
	return "", false
}
