package arch

import (
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

const apiList = "test/arch/testdata/api.txt"

// apiListProblems compares a list with the exported names of files.
func apiListProblems(list string, files []source) (problems []string) {
	report := func(format string, args ...any) { problems = append(problems, fmt.Sprintf(format, args...)) }
	names := exportedNames(files)
	unlisted := maps.Clone(names)
	previous := ""
	for line := range strings.Lines(list) {
		name := strings.TrimSpace(line)
		if name == "" || strings.HasPrefix(name, "#") {
			continue
		}
		if name <= previous {
			report("%s follows %s: keep one line for each name, in byte order", name, previous)
		}
		if _, exported := names[name]; !exported {
			report("%s is listed, but no file that git tracks exports it: restore it if a release has it, "+
				"and otherwise remove its line", name)
		}
		delete(unlisted, name)
		previous = name
	}
	for _, name := range slices.Sorted(maps.Keys(unlisted)) {
		report("%s is a new exported name (%s): unexport it, or move it to an internal package. If users need it, "+
			"give it a doc comment and a line in this list", name, fileSet.Position(names[name]))
	}
	return problems
}

// TestAPIList keeps the API from growing unnoticed. TestAPI checks that it does not break, and TestDocs
// that it has doc comments.
func TestAPIList(t *testing.T) {
	list, err := os.ReadFile(filepath.Join(root, apiList))
	if err != nil {
		t.Fatal(err)
	}
	for _, p := range apiListProblems(string(list), sources(t)) {
		t.Errorf("%s: %s", apiList, p)
	}
}

func TestAPIListRule(t *testing.T) {
	files := []source{parse(t, "a/a.go", "package a; const Old, New = 1, 2")}
	for list, want := range map[string]string{
		"# A comment.\n\na.New\na.Old\n": "",

		"a.Old\n":                "a.New is a new exported name",
		"a.Gone\na.New\na.Old\n": "a.Gone is listed, but",
		"a.Old\na.New\n":         "in byte order",
		"a.New\na.New\na.Old\n":  "one line for each name",
	} {
		got := apiListProblems(list, files)
		if len(got) != min(len(want), 1) || !strings.Contains(strings.Join(got, ""), want) {
			t.Errorf("list %q: got %q, want %q", list, got, want)
		}
	}
}
