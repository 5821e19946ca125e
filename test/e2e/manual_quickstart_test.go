package e2e

import (
	"context"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/drossel-dev/drossel/test/machine"
)

// usedRedis starts a Redis that a limiter has used, on the port that the quick start inspects.
const usedRedis = `(redis-server --save '' > /dev/null &)
until redis-cli ping &> /dev/null; do sleep 0.05; done
redis-cli incr hits; redis-cli expire hits 60
`

// TestQuickStarts follows each quick start for services in an empty directory next to the clone.
func TestQuickStarts(t *testing.T) {
	machine.Heavy(t)
	t.Parallel()
	for _, tt := range []struct {
		page     string
		programs []string
		setup    string   // commands that provide what the page expects its reader to have
		prints   []string // output that the page describes but does not show
	}{
		{page: "limits.md"},
		{page: "go.md", prints: []string{"hello"}},
		{page: "llm-proxy.md", prints: []string{"output_tokens", " 60 ", "the requests limit of chat"}},
		{page: "gateway.md", programs: []string{"caddy"}, prints: []string{"hello", "3 of 3"}},
		{page: "redis.md", programs: []string{"redis-server", "redis-cli"}, setup: usedRedis, prints: []string{"INCR"}},
	} {
		t.Run(tt.page, func(t *testing.T) {
			for _, name := range tt.programs {
				machine.Program(t, name)
			}
			start := readQuickStart(t, tt.page)
			out := start.follow(t, tt.setup)
			if line, ok := firstMissing(out, start.output); ok {
				t.Errorf("the page shows %q, which the commands do not print there", line)
			}
			for _, want := range tt.prints {
				if !strings.Contains(out, want) {
					t.Errorf("the commands do not print %q", want)
				}
			}
		})
	}
}

// A quickStart holds the fenced blocks of a page.
type quickStart struct {
	files    map[string]string // by name
	commands string            // all sh blocks, which run in one shell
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
	start := quickStart{files: make(map[string]string)}
	for _, m := range quickStartBlock.FindAllStringSubmatch(text, -1) {
		switch name, language, body := m[1], m[2], m[3]; {
		case name != "":
			start.files[name] = body
		case language == "sh":
			start.commands += body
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
