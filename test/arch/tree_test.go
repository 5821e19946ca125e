package arch

import (
	"errors"
	"go/ast"
	"go/parser"
	"go/token"
	"io/fs"
	"os"
	"os/exec"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/drossel-dev/drossel/test/machine"
)

// root is the top of the repository, seen from the directory of this package, in which go test runs it.
const root = "../.."

// The rules share one listing and one parse of the repository, which they must not modify.
var (
	trackedFiles  []string
	parsedSources []source
	loading       sync.Mutex
	fileSet       = token.NewFileSet()
)

// tracked returns the files that git tracks and that are there, by their paths from the root, with slashes.
func tracked(t *testing.T) []string {
	t.Helper()
	if _, err := os.Stat(filepath.Join(root, ".git")); errors.Is(err, fs.ErrNotExist) {
		machine.Skip(t, "git's list of files", "run in a clone of the repository")
	}
	loading.Lock()
	defer loading.Unlock()
	if trackedFiles != nil {
		return trackedFiles
	}
	var names []string
	for name := range strings.SplitSeq(run(t, "git", "ls-files", "-z"), "\x00") {
		if _, err := os.Stat(filepath.Join(root, name)); name != "" && err == nil {
			names = append(names, name)
		}
	}
	if !slices.Contains(names, "go.mod") {
		t.Fatalf("git tracks no go.mod: %d files, %q", len(names), names[:min(len(names), 5)])
	}
	trackedFiles = names
	return names
}

// run returns what a command prints at the root of the repository.
func run(t *testing.T, name string, args ...string) string {
	t.Helper()
	return runIn(t, root, name, args...)
}

// runIn returns what a command prints in a folder.
func runIn(t *testing.T, folder, name string, args ...string) string {
	t.Helper()
	machine.TrackSource()
	cmd := exec.CommandContext(t.Context(), name, args...)
	cmd.Dir = folder
	out, err := cmd.Output()
	if err != nil {
		var exit *exec.ExitError
		if errors.As(err, &exit) {
			t.Fatalf("%s: %v: %s", strings.Join(cmd.Args, " "), err, exit.Stderr)
		}
		t.Fatalf("%s: %v", strings.Join(cmd.Args, " "), err)
	}
	return string(out)
}

// source is one parsed Go file.
type source struct {
	name string // path from the root
	file *ast.File
	set  *token.FileSet
}

func (s source) dir() string       { return path.Dir(s.name) }
func (s source) isTest() bool      { return strings.HasSuffix(s.name, "_test.go") }
func (s source) isGenerated() bool { return ast.IsGenerated(s.file) }

// at returns file:line of a place in it.
func (s source) at(n ast.Node) string {
	p := s.set.Position(n.Pos())
	p.Column = 0
	return p.String()
}

// imported returns the name by which the file calls an imported package, or "".
func (s source) imported(path string) string {
	for _, i := range s.file.Imports {
		if strings.Trim(i.Path.Value, "`\"") != path {
			continue
		}
		if i.Name != nil {
			return i.Name.Name
		}
		return path[strings.LastIndexByte(path, '/')+1:]
	}
	return ""
}

// parse parses a file; text is its text, or nil to read it from the tree.
func parse(t *testing.T, name string, text any) source {
	t.Helper()
	s := source{name: name, set: fileSet}
	var err error
	if text == nil {
		if text, err = os.ReadFile(filepath.Join(root, name)); err != nil {
			t.Fatal(err)
		}
	}
	if s.file, err = parser.ParseFile(s.set, name, text, parser.ParseComments); err != nil {
		t.Fatal(err)
	}
	return s
}

// sources returns the Go files that git tracks, parsed.
func sources(t *testing.T) []source {
	t.Helper()
	names := tracked(t)
	loading.Lock()
	defer loading.Unlock()
	if parsedSources != nil {
		return parsedSources
	}
	var all []source
	for _, name := range names {
		if path.Ext(name) == ".go" && !strings.Contains(name, "testdata/") {
			all = append(all, parse(t, name, nil))
		}
	}
	parsedSources = all
	return all
}

// selected calls found for every use of one of the names of an imported package, such as time.Now.
func (s source) selected(pkg string, names []string, found func(*ast.SelectorExpr)) {
	local := s.imported(pkg)
	if local == "" {
		return
	}
	ast.Inspect(s.file, func(n ast.Node) bool {
		if use, ok := n.(*ast.SelectorExpr); ok && slices.Contains(names, use.Sel.Name) {
			// An identifier that the parser could resolve is a variable of this file, not the package.
			if x, ok := use.X.(*ast.Ident); ok && x.Name == local && x.Obj == nil {
				found(use)
			}
		}
		return true
	})
}
