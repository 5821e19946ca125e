package arch

import (
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/drossel-dev/drossel/test/machine"
	"github.com/drossel-dev/drossel/test/release"
)

const apidiff = "golang.org/x/exp/cmd/apidiff@v0.0.0-20261121134650-e1094eeca1b5"

// accepted lists, by release, the changes that apidiff reports as incompatible but that break no
// program, with the reason. Types that moved and left an alias need no entry.
var accepted = map[string]map[string]string{
	"5ffbfd2": {
		"./transport.MinVersion: value changed from 8 to 14":  framesChange,
		"./transport.MaxVersion: value changed from 10 to 18": framesChange,
	},
	"d8053e0": {
		"./transport.MinVersion: value changed from 10 to 14": framesChange,
		"./transport.MaxVersion: value changed from 12 to 18": framesChange,
	},
	"4d5d42a": {
		"./transport.MinVersion: value changed from 10 to 14":    framesChange,
		"./transport.MaxVersion: value changed from 13 to 18":    framesChange,
		"./node.LatestClusterVersion: value changed from 1 to 6": versionChange,
	},
	"80c86c5": {
		"./transport.MinVersion: value changed from 13 to 14":    framesChange,
		"./transport.MaxVersion: value changed from 14 to 18":    framesChange,
		"./node.LatestClusterVersion: value changed from 2 to 6": versionChange,
	},
	"f577c68": {
		"./transport.MaxVersion: value changed from 15 to 18":    framesChange,
		"./node.LatestClusterVersion: value changed from 3 to 6": versionChange,
	},
	"33727ff": {
		"./transport.MaxVersion: value changed from 16 to 18":    framesChange,
		"./node.LatestClusterVersion: value changed from 4 to 6": versionChange,
	},
	"ce21265": {
		"./transport.MaxVersion: value changed from 17 to 18":    framesChange,
		"./node.LatestClusterVersion: value changed from 5 to 6": versionChange,

		"./node/ownership.(*Machine).Pacer: changed from func() github.com/drossel-dev/drossel/node/internal/base/pace.Pacer " +
			"to func() github.com/drossel-dev/drossel/node/internal/base/slack.Pacer": internalResult,
	},
}

const internalResult = "programs cannot name the internal type of the result, whose methods are unchanged"

const versionChange = "it names the highest version that a release supports"

const framesChange = "the range of frame versions describes the release, and nodes negotiate within it"

// changedPackage extracts the package's directory from a change as apidiff reports it.
var changedPackage = regexp.MustCompile(`^(?:\./|package ` + regexp.QuoteMeta(module) + `/)([\w/]+)`)

// isPromised reports whether a change is in a package that programs outside this repository import.
func isPromised(change string) bool {
	match := changedPackage.FindStringSubmatch(change)
	if match == nil || match[1] == "cmd/drossel/admin" {
		return true
	}
	top, _, _ := strings.Cut(match[1], "/")
	return top != "cmd" && top != "test"
}

// incompatible returns the changes between two versions of a module that can break programs that
// use it. A type may move to any package of the module, under any name, if an alias stays behind
// and the type keeps its fields and methods.
func incompatible(t *testing.T, module, before, now string) (changes []string) {
	t.Helper()
	api := filepath.Join(t.TempDir(), "api")
	runIn(t, before, "go", "run", apidiff, "-m", "-w", api, module)
	moves := findMoves(publicObjects(t, module, before), publicObjects(t, module, now))
	for line := range strings.Lines(runIn(t, now, "go", "run", apidiff, "-m", "-incompatible", api, module)) {
		change := strings.TrimPrefix(strings.TrimSpace(line), "- ")
		if isPromised(change) && !moves.explains(change) {
			changes = append(changes, change)
		}
	}
	changes = append(changes, moves.broken()...)
	slices.Sort(changes)
	return slices.Compact(changes)
}

// TestAPI checks that programs that compile against a release compile against this version. Each
// release was compared with the one before it, so only the last is needed for every change.
func TestAPI(t *testing.T) {
	machine.Heavy(t)
	for _, commit := range release.Commits {
		name := release.Short(commit)
		t.Run(name, func(t *testing.T) {
			if commit != release.Last {
				machine.Exhaustive(t)
			}
			unused := maps.Clone(accepted[name])
			for _, change := range incompatible(t, module, release.Source(t, commit), root) {
				if _, ok := unused[change]; !ok {
					t.Errorf("programs written for %s may not compile: %s\nUndo that, or list it in accepted if it breaks none.",
						name, change)
				}
				delete(unused, change)
			}
			for change := range unused {
				t.Errorf("apidiff no longer reports this, remove it from accepted: %s", change)
			}
		})
	}
}

// TestAPIRule compares two versions of a small module. In package good, types move and nothing
// breaks. In package bad, each declaration breaks in one way.
func TestAPIRule(t *testing.T) {
	machine.Heavy(t)
	write := func(files map[string]string) string {
		folder := t.TempDir()
		files["go.mod"] = "module example.org/m\n\ngo 1.26\n"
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
	before := write(map[string]string{
		"good/good.go": `package good
			type Kind int
			const Low Kind = 1
			type Row struct{ Kind Kind }
			func (r Row) With(kind Kind) Row { return r }
			type Report struct{ Rows map[string][]*Row }
			func (*Report) First() Row { return Row{} }
			type Source interface{ Report() Report }
			type Node struct{ Last Report }
			func (*Node) Report(func(Row), ...Kind) (r Report) { return }
			var Empty Report`,
		"user/user.go": `package user
			import "example.org/m/good"
			type Row = good.Row
			func Print(good.Report) {}`,
		"bad/bad.go": `package bad
			type Stays interface{ A() }
			type Grows interface{ A() }
			type Field struct{ A, B int }
			type Retyped struct{ A int }
			type Tagged struct{ A int "json:\"a\"" }
			type Method struct{}
			func (Method) M() {}
			type Receiver struct{}
			func (Receiver) M() {}
			type Key struct{ A int }
			type Kind int
			const Low Kind = 1
			type Width int32
			func Takes(Field) {}
			func Gone() {}`,
	})
	now := write(map[string]string{
		"good/good.go": `package good
			import ("example.org/m/internal/moved"; "example.org/m/public")
			type (Kind = public.Kind; Row = moved.Entry; Report = moved.Report; Source = moved.Source)
			const Low = public.Low
			type Node struct{ Last moved.Report }
			func (*Node) Report(func(moved.Entry), ...Kind) (r Report) { return }
			var Empty Report`,
		"user/user.go": `package user
			import "example.org/m/good"
			type Row = good.Row
			func Print(good.Report) {}`,
		"public/public.go": `package public
			type Kind int
			const Low Kind = 1`,
		"internal/moved/moved.go": `package moved
			import "example.org/m/public"
			type Entry struct{ Kind public.Kind; Added int }
			func (e Entry) With(k public.Kind) Entry { return e }
			type Report struct{ Rows map[string][]*Entry }
			func (*Report) First() Entry { return Entry{} }
			func (*Report) Added() {}
			type Source interface{ Report() Report }`,
		"bad/bad.go": `package bad
			import b "example.org/m/internal/broken"
			type Stays interface{ A(); B() }
			type (Grows = b.Grows; Field = b.Field; Retyped = b.Retyped; Tagged = b.Tagged; Method = b.Method)
			type (Receiver = b.Receiver; Key = b.Key; Kind = b.Kind; Width = b.Width)
			const Low Kind = 2
			func Takes(Retyped) {}`,
		"internal/broken/broken.go": `package broken
			type Grows interface{ A(); B() }
			type Field struct{ A int }
			type Retyped struct{ A string }
			type Tagged struct{ A int }
			type Method struct{}
			type Receiver struct{}
			func (*Receiver) M() {}
			type Key struct{ A int; b []int }
			type Kind int
			type Width int64`,
	})
	changes := incompatible(t, "example.org/m", before, now)
	var got []string
	for _, change := range changes {
		name, _, _ := strings.Cut(change, ":")
		got = append(got, strings.TrimPrefix(name, "./bad."))
	}
	slices.Sort(got)
	want := strings.Fields("Field.B Gone Grows Key Low Method.M Receiver.M Retyped.A Stays.B Tagged.A Takes Width")
	if !slices.Equal(slices.Compact(got), want) {
		t.Errorf("incompatible changes:\n%s\nwant changes of %q in package bad", strings.Join(changes, "\n"), want)
	}
	for change, out := range map[string]bool{
		"./cmd/drossel.X: removed": true, "package " + module + "/test/mutate: removed": true, "./node.X: removed": false,
		"package " + module + "/ring: removed": false, "./transport/cmdline.X: removed": false,
		"./cmd/drossel/admin.Handler: removed": false, "package " + module + "/cmd/drossel/admin: removed": false,
	} {
		if isPromised(change) == out {
			t.Errorf("%s is left out: %v, want %v", change, !out, out)
		}
	}
}
