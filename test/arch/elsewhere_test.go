package arch

import (
	"encoding/json"
	"errors"
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/drossel-dev/drossel/test/machine"
)

// elsewhere are the systems that this repository compiles for, tests included, wherever it is tested.
var elsewhere = []string{"linux", "darwin", "windows"}

// TestTypesOnOtherSystems type-checks all packages for every operating system, from source. That takes 4 s of
// CPU each, whereas go vet takes minutes the first time, because it compiles all imports.
func TestTypesOnOtherSystems(t *testing.T) {
	machine.Heavy(t)
	for _, system := range elsewhere {
		t.Run(system, func(t *testing.T) {
			t.Parallel()
			for _, err := range typeErrors(t, system) {
				t.Error(err)
			}
		})
	}
}

// typeErrors returns what is wrong with the packages of this module on a system.
func typeErrors(t *testing.T, system string) (wrong []error) {
	t.Helper()
	machine.TrackSource()
	list := exec.CommandContext(t.Context(), "go", "list", "-deps", "-test", "-json=ImportPath,Dir,GoFiles,ImportMap,DepOnly", "./...")
	list.Dir = root
	list.Env = append(os.Environ(), "GOOS="+system, "CGO_ENABLED=0")
	list.Stderr = t.Output()
	out, err := list.StdoutPipe()
	if err != nil {
		t.Fatal(err)
	}
	if err := list.Start(); err != nil {
		t.Fatal(err)
	}
	seen, set := checked{"unsafe": types.Unsafe}, token.NewFileSet()
	for dec := json.NewDecoder(out); ; { // what a package imports comes before it
		var p struct {
			ImportPath, Dir string
			GoFiles         []string
			ImportMap       map[string]string
			DepOnly         bool
		}
		if err := dec.Decode(&p); errors.Is(err, io.EOF) {
			break
		} else if err != nil {
			t.Fatal(err)
		}
		if p.ImportPath == "unsafe" || strings.HasSuffix(p.ImportPath, ".test") {
			continue
		}
		var files []*ast.File
		for _, name := range p.GoFiles {
			f, err := parser.ParseFile(set, filepath.Join(p.Dir, name), nil, parser.SkipObjectResolution)
			if err != nil {
				t.Fatal(err)
			}
			files = append(files, f)
		}
		conf := types.Config{
			IgnoreFuncBodies: p.DepOnly,
			Sizes:            types.SizesFor("gc", "amd64"),
			Importer:         found{seen, p.ImportMap},
			Error: func(err error) {
				if !p.DepOnly {
					wrong = append(wrong, err)
				}
			},
		}
		path, _, _ := strings.Cut(p.ImportPath, " ") // of a package with its tests, "path [path.test]"
		seen[p.ImportPath], _ = conf.Check(path, set, files, nil)
	}
	if err := list.Wait(); err != nil {
		t.Fatal(err)
	}
	if len(seen) < 100 {
		t.Fatalf("%d packages were checked", len(seen))
	}
	return wrong
}

// checked are the packages that were, by the paths that go list gives them.
type checked map[string]*types.Package

// found finds what one package imports among them.
type found struct {
	checked
	as map[string]string // the path that an import stands for, where it is another
}

func (i found) Import(path string) (*types.Package, error) {
	if other, ok := i.as[path]; ok {
		path = other
	}
	if p := i.checked[path]; p != nil {
		return p, nil
	}
	return nil, fmt.Errorf("%s is not known", path)
}
