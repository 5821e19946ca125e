package e2e

import (
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/drossel-dev/drossel/test/machine"
)

// networkCode matches packages that a program with a node has, and one with package single has not.
var networkCode = regexp.MustCompile(`(?m)^(google\.golang\.org/(grpc|protobuf)|github\.com/hashicorp/memberlist|github\.com/miekg/dns)\b`)

// TestSingleProgram: a program written with packages node and middleware limits in the same way with package single, and without network code, if its import and the line that makes the
// limiter are changed. With -v the test says how large both programs are.
func TestSingleProgram(t *testing.T) {
	machine.Heavy(t)
	t.Parallel()
	text, err := os.ReadFile("testdata/service.go.txt")
	if err != nil {
		t.Fatal(err)
	}
	source := string(text)
	single := strings.NewReplacer(`drossel/node"`, `drossel/node/single"`, "node.New(node.Config{", "single.New(single.Config{").Replace(source)
	for _, tt := range []struct {
		name, source string
		networked    bool
	}{{"node", source, true}, {"single", single, false}} {
		t.Run(tt.name, func(t *testing.T) {
			at := freeAddress(t)
			program := compile(t, strings.ReplaceAll(tt.source, "127.0.0.1:8080", at))
			list := exec.Command("go", "list", "-deps", filepath.Join(filepath.Dir(program), "main.go"))
			list.Dir = repo(t)
			deps, err := list.Output()
			if err != nil {
				t.Fatal(err)
			}
			if found := networkCode.FindAllString(string(deps), -1); len(found) > 0 != tt.networked {
				t.Errorf("network code: %q, want some: %v", found, tt.networked)
			}
			if file, err := os.Stat(program); err == nil {
				t.Logf("the program has %.1f MB", float64(file.Size())/1e6)
			}
			cmd := exec.Command(program)
			var said output
			cmd.Stdout, cmd.Stderr = &said, &said
			if err := cmd.Start(); err != nil {
				t.Fatal(err)
			}
			defer cmd.Process.Kill()
			var codes []int
			waitEvery(t, 50*time.Millisecond, "the program to answer", func() bool {
				resp, err := http.Get("http://" + at)
				if err != nil {
					return false
				}
				resp.Body.Close()
				codes = append(codes, resp.StatusCode)
				return len(codes) == 4
			})
			if want := []int{200, 200, 200, 429}; !slices.Equal(codes, want) {
				t.Errorf("it answers %d, want %d", codes, want)
			}
			if err := cmd.Process.Signal(syscall.SIGTERM); err != nil {
				t.Fatal(err)
			}
			if err := cmd.Wait(); err != nil {
				t.Errorf("it ended with %v: %s", err, said.String())
			}
		})
	}
}
