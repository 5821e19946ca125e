package arch

import (
	"fmt"
	"go/importer"
	"go/token"
	"go/types"
	"io"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/drossel-dev/drossel/test/release"
)

const apidiff = "golang.org/x/exp/cmd/apidiff@v0.0.0-20261121134650-e1094eeca1b5"

// aliases are types that moved to another public package since a release, and left an alias: programs compile as before. TestAPI accepts
// all changes that come of them, and compares the fields and methods.
var aliases = map[string]map[string]string{
	"5ffbfd2": {
		"node.Applied":     "bucket/policy.Applied",
		"node.Batch":       "bucket/table.Batch",
		"node.Edition":     "bucket/policy.Edition",
		"node.NodeEdition": "bucket/policy.NodeEdition",
		"node.Roster":      "node/ownership.Roster",
		"node.Source":      "bucket/policy.Source",
		"node.SourceKind":  "bucket/policy.SourceKind",
	},
}

// accepted are other changes that apidiff calls incompatible and that break no program, with the reason. An entry that apidiff does not
// report any more must go.
var accepted = map[string]map[string]string{
	"5ffbfd2": {
		"./transport.MinVersion: value changed from 8 to 10":  "no release that is supported speaks older frames",
		"./transport.MaxVersion: value changed from 10 to 12": "the peers of a release still speak 10",
	},
}

// isOfAlias says whether a change is nothing but a type that has become an alias, or is called by its new name.
func isOfAlias(change string, aliases map[string]string) bool {
	_, fromTo, ok := strings.Cut(change, ": changed from ")
	from, to, split := strings.Cut(fromTo, " to ")
	if !ok || !split {
		return false
	}
	sameNames := func(text string) string {
		for was, is := range aliases {
			_, name, _ := strings.Cut(was, ".")
			text = strings.ReplaceAll(text, module+"/"+was, name)
			text = strings.ReplaceAll(text, module+"/"+is, name)
		}
		return text
	}
	return sameNames(from) == sameNames(to)
}

// notPromised matches changes in packages that no program outside this repository has a reason to import.
var notPromised = regexp.MustCompile(`^(\./|package ` + regexp.QuoteMeta(module) + `/)(cmd|test)\b`)

// incompatible returns the changes between two versions of a module that can break programs which use it, as apidiff
// describes them.
func incompatible(t *testing.T, module, before, now string) (changes []string) {
	t.Helper()
	api := filepath.Join(t.TempDir(), "api")
	runIn(t, before, "go", "run", apidiff, "-m", "-w", api, module)
	for line := range strings.Lines(runIn(t, now, "go", "run", apidiff, "-m", "-incompatible", api, module)) {
		if change := strings.TrimPrefix(strings.TrimSpace(line), "- "); !notPromised.MatchString(change) {
			changes = append(changes, change)
		}
	}
	return changes
}

// TestAPI: programs that compile against a released version compile against this one.
func TestAPI(t *testing.T) {
	if testing.Short() {
		t.Skip("run without -short: it compiles two versions")
	}
	for _, commit := range release.Commits {
		t.Run(release.Short(commit), func(t *testing.T) {
			before := release.Source(t, commit)
			missing := maps.Clone(accepted[release.Short(commit)])
			var known []string
			for _, change := range incompatible(t, module, before, root) {
				if _, ok := missing[change]; ok {
					delete(missing, change)
				} else if isOfAlias(change, aliases[release.Short(commit)]) {
					known = append(known, change)
				} else {
					t.Errorf("programs written for %s may not compile: %s\nUndo that, or list it in accepted if it breaks none.",
						release.Short(commit), change)
				}
			}
			for change := range missing {
				t.Errorf("apidiff does not report this any more, take it out of accepted: %s", change)
			}
			for _, w := range lostByMove(t, module, before, root, known) {
				t.Error(w)
			}
		})
	}
}

// moved matches what apidiff says of a type that became an alias of one in another package.
var moved = regexp.MustCompile(`^\.(/\S+)\.(\w+): changed from (\w+) to (\S+)\.(\w+)$`)

// lostByMove returns what types that moved to other packages lack since. apidiff compares types only with those of the
// same package, so it does not see this.
func lostByMove(t *testing.T, module, before, now string, changes []string) (wrong []string) {
	t.Helper()
	type place struct{ pkg, name string }
	moves := make(map[place]place)
	var from, to, renamed []string
	for _, change := range changes {
		if m := moved.FindStringSubmatch(change); m != nil && m[2] == m[3] {
			was, is := place{module + m[1], m[2]}, place{m[4], m[5]}
			moves[was] = is
			from, to = append(from, was.pkg), append(to, is.pkg)
			renamed = append(renamed, was.pkg+"."+was.name, is.pkg+"."+is.name)
		}
	}
	if len(moves) == 0 {
		return nil
	}
	old, today, sameNames := packages(t, before, from), packages(t, now, to), strings.NewReplacer(renamed...)
	for was, is := range moves {
		has := exportedParts(today[is.pkg], is.name)
		for part, text := range exportedParts(old[was.pkg], was.name) {
			if got := has[part]; sameNames.Replace(got) != sameNames.Replace(text) {
				wrong = append(wrong, fmt.Sprintf("%s.%s became %s.%s, where %s is %q, want %q", was.pkg, was.name, is.pkg,
					is.name, part, got, text))
			}
		}
	}
	slices.Sort(wrong)
	return wrong
}

// packages returns the types of packages, by their import paths, as they are in a folder's module.
func packages(t *testing.T, folder string, paths []string) map[string]*types.Package {
	t.Helper()
	files := make(map[string]string)
	args := append([]string{"list", "-export", "-deps", "-f", "{{.ImportPath}} {{.Export}}"}, paths...)
	for line := range strings.Lines(runIn(t, folder, "go", args...)) {
		name, file, _ := strings.Cut(strings.TrimSpace(line), " ")
		files[name] = file
	}
	compiled := importer.ForCompiler(token.NewFileSet(), "gc", func(name string) (io.ReadCloser, error) { return os.Open(files[name]) })
	found := make(map[string]*types.Package)
	for _, name := range paths {
		p, err := compiled.Import(name)
		if err != nil {
			t.Fatal(err)
		}
		found[name] = p
	}
	return found
}

// exportedParts returns the exported fields and methods of a type, or what it is if it is no struct.
func exportedParts(p *types.Package, name string) map[string]string {
	parts := make(map[string]string)
	is := p.Scope().Lookup(name).Type()
	if fields, ok := is.Underlying().(*types.Struct); !ok {
		parts["the type"] = is.Underlying().String()
	} else {
		for i := range fields.NumFields() {
			if f := fields.Field(i); f.Exported() {
				parts["the field "+f.Name()] = f.Type().String() + " " + fields.Tag(i)
			}
		}
	}
	for receiver, t := range map[string]types.Type{"value": is, "pointer": types.NewPointer(is)} {
		for m := range types.NewMethodSet(t).Methods() {
			if m.Obj().Exported() {
				parts["the method "+m.Obj().Name()+" of a "+receiver] = m.Type().String()
			}
		}
	}
	return parts
}

// TestAPIRule compares two versions of a small module.
func TestAPIRule(t *testing.T) {
	write := func(files map[string]string) string {
		folder := t.TempDir()
		for name, text := range files {
			if err := os.MkdirAll(filepath.Dir(filepath.Join(folder, name)), 0o700); err != nil {
				t.Fatal(err)
			}
			if err := os.WriteFile(filepath.Join(folder, name), []byte(text), 0o600); err != nil {
				t.Fatal(err)
			}
		}
		return folder
	}
	const mod = "module example.org/m\n\ngo 1.26\n"
	before := write(map[string]string{"go.mod": mod,
		"a/a.go": "package a\ntype I interface{ A() }\ntype S struct{ A int; B string }\nfunc (S) M() S { panic(0) }\nfunc F() {}\n",
		"b/b.go": "package b\n",
	})
	now := write(map[string]string{"go.mod": mod,
		"a/a.go": "package a\nimport \"example.org/m/b\"\ntype I interface{ A(); B() }\ntype S = b.S\nfunc F() {}\nfunc G() {}\n",
		"b/b.go": "package b\ntype S struct{ A int; C string }\nfunc (S) M() S { panic(0) }\n",
	})
	changes := incompatible(t, "example.org/m", before, now)
	if want := []string{"./a.I.B: added", "./a.S: changed from S to example.org/m/b.S"}; !slices.Equal(changes, want) {
		t.Errorf("incompatible are %q, want %q", changes, want)
	}
	for change, want := range map[string]bool{
		"./node.S: changed from S to " + module + "/b.S":                              true,
		"./node.F: changed from func(S) error to func(S) error":                       true,
		"./x.F: changed from func(" + module + "/node.S) to func(" + module + "/b.S)": true,
		"./node.F: changed from func(S) error to func(T) error":                       false,
		"./node.T: changed from T to " + module + "/b.T":                              false,
		"./node.S: removed": false,
	} {
		if got := isOfAlias(change, map[string]string{"node.S": "b.S"}); got != want {
			t.Errorf("%s comes of an alias: %v, want %v", change, got, want)
		}
	}
	lost := lostByMove(t, "example.org/m", before, now, changes)
	if len(lost) != 1 || !strings.Contains(lost[0], "the field B") {
		t.Errorf("%q are lost with the move of S, want the field B alone", lost)
	}
	for change, out := range map[string]bool{
		"./cmd/drossel.X: removed": true, "package " + module + "/test/mutate: removed": true, "./node.X: removed": false,
		"package " + module + "/ring: removed": false, "./transport/cmdline.X: removed": false,
	} {
		if notPromised.MatchString(change) != out {
			t.Errorf("%s is left out: %v, want %v", change, !out, out)
		}
	}
}
