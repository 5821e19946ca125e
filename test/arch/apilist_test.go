package arch

import (
	"crypto/sha256"
	"fmt"
	"go/ast"
	"maps"
	"os"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
)

const (
	apiList = "test/arch/testdata/api.txt"
	// exemptDigest pins the lines of apiList that need no use: the names that 80c86c54 exported.
	exemptDigest = "7c2d9cfb95e52f13"
	// generatedMark takes the place of a use for names that a code generator chose.
	generatedMark = "generated"
)

// parseAPIList returns the place of use of each listed name, which is "" if the line has none.
func parseAPIList(text string) (places map[string]string, problems []string) {
	places = make(map[string]string)
	previous := ""
	for line := range strings.Lines(text) {
		fields := strings.Fields(line)
		if len(fields) == 0 || strings.HasPrefix(line, "#") {
			continue
		}
		name := fields[0]
		if name <= previous {
			problems = append(problems, fmt.Sprintf("%s follows %s: keep one line for each name, in byte order", name, previous))
		}
		places[name] = strings.Join(fields[1:], " ")
		previous = name
	}
	return places, problems
}

// digestOfExempt returns a hash of the names that are listed without a place of use.
func digestOfExempt(places map[string]string) string {
	hash := sha256.New()
	for _, name := range slices.Sorted(maps.Keys(places)) {
		if places[name] == "" {
			fmt.Fprintln(hash, name)
		}
	}
	return fmt.Sprintf("%.8x", hash.Sum(nil))
}

var (
	// markdownCode matches code blocks and inline code.
	markdownCode = regexp.MustCompile("(?s)```.*?```|`[^`]+`")
	identifier   = regexp.MustCompile(`\w+`)
)

func isManualPage(file string) bool {
	return path.Ext(file) == ".md" && (file == "README.md" || under(file, "cmd/drossel/docs"))
}

func isExample(file string) bool {
	if strings.HasSuffix(file, "_test.go") {
		return strings.HasPrefix(path.Base(file), "example_")
	}
	return path.Ext(file) == ".go" && under(file, "node/limit/examples")
}

// uses reports whether the code in a page or a Go file has an identifier. Prose and comments do not
// count.
func uses(t *testing.T, file, text, name string) bool {
	t.Helper()
	if path.Ext(file) == ".md" {
		code := strings.Join(markdownCode.FindAllString(text, -1), " ")
		return slices.Contains(identifier.FindAllString(code, -1), name)
	}
	for n := range ast.Preorder(parse(t, file, text).file) {
		if id, ok := n.(*ast.Ident); ok && id.Name == name {
			return true
		}
	}
	return false
}

// apiListProblems compares a list with the exported names of files. read returns the text of a file
// in the repository.
func apiListProblems(t *testing.T, list, digest string, files []source, read func(string) ([]byte, error)) []string {
	t.Helper()
	places, problems := parseAPIList(list)
	report := func(format string, args ...any) { problems = append(problems, fmt.Sprintf(format, args...)) }
	names := exportedNames(files)
	for _, name := range slices.Sorted(maps.Keys(names)) {
		if _, listed := places[name]; !listed {
			report("%s is a new exported name (%s): unexport it, or move it to an internal package. If users need it, "+
				"use it in a page of the manual or in an example, and add the line %q",
				name, fileSet.Position(names[name]), name+" PATH-OF-THAT-FILE")
		}
	}
	for _, name := range slices.Sorted(maps.Keys(places)) {
		pos, exported := names[name]
		member := strings.TrimPrefix(path.Ext(name), ".")
		switch place := places[name]; {
		case !exported:
			report("%s is listed, but no file that git tracks exports it: restore it if a release has it, "+
				"and otherwise remove its line", name)
		case place == "": // the digest covers it
		case place == generatedMark:
			file := fileSet.File(pos).Name()
			if !slices.ContainsFunc(files, func(s source) bool { return s.name == file && s.isGenerated() }) {
				report("%s is not in a generated file: name the page or example that uses it", name)
			}
		case !isManualPage(place) && !isExample(place):
			report("%s: %s is neither a page of the manual nor an example: name one that uses it", name, place)
		default:
			if text, err := read(place); err != nil || !uses(t, place, string(text), member) {
				report("%s: no code in %s uses %s: add a use, or name the file that has one", name, place, member)
			}
		}
	}
	if got := digestOfExempt(places); got != digest {
		report("the lines without a path have changed: after a new name, write the path of the page or example that "+
			"uses it. Only if a released type has moved and left an alias, set exemptDigest to %q", got)
	}
	return problems
}

// TestAPIList keeps the API from growing unnoticed. TestAPI checks that it does not break.
func TestAPIList(t *testing.T) {
	read := func(name string) ([]byte, error) { return os.ReadFile(filepath.Join(root, name)) }
	list, err := read(apiList)
	if err != nil {
		t.Fatal(err)
	}
	for _, p := range apiListProblems(t, string(list), exemptDigest, sources(t), read) {
		t.Errorf("%s: %s", apiList, p)
	}
}

func TestAPIListRule(t *testing.T) {
	const (
		docs = "cmd/drossel/docs/"
		rest = "a.Old\na.Stub generated\n"
	)
	files := []source{
		parse(t, "a/a.go", "package a; const Old, New = 1, 2"),
		parse(t, "a/a.pb.go", "// Code generated by x. DO NOT EDIT.\npackage a; const Stub = 3"),
	}
	texts := map[string]string{
		docs + "inline.md":        "Call `a.New`.",
		docs + "block.md":         "```go\nprint(a.New)\n```",
		docs + "prose.md":         "`a.Old` and New and `a.Newer`",
		"a/DESIGN.md":             "`a.New`",
		"a/example_test.go":       "package a_test; func Example() { print(a.New) }",
		"a/example_other_test.go": "package a_test // a.New",
		"a/a_test.go":             "package a_test; func Test() { print(a.New) }",
	}
	read := func(name string) ([]byte, error) { return []byte(texts[name]), nil }
	digest := digestOfExempt(map[string]string{"a.Old": ""})
	for list, want := range map[string]string{
		"# A comment.\n\na.New " + docs + "inline.md\n" + rest: "",
		"a.New " + docs + "block.md\n" + rest:                  "",
		"a.New a/example_test.go\n" + rest:                     "",

		rest: "a.New is a new exported name",
		"a.Gone a/example_test.go\na.New a/example_test.go\n" + rest: "a.Gone is listed, but",
		"a.New\n" + rest:                         "the lines without a path have changed",
		"a.New generated\n" + rest:               "not in a generated file",
		"a.New " + docs + "prose.md\n" + rest:    "no code in",
		"a.New a/example_other_test.go\n" + rest: "no code in",
		"a.New a/DESIGN.md\n" + rest:             "neither a page",
		"a.New a/a_test.go\n" + rest:             "neither a page",
		rest + "a.New a/example_test.go\n":       "in byte order",
	} {
		got := apiListProblems(t, list, digest, files, read)
		if len(got) != min(len(want), 1) || !strings.Contains(strings.Join(got, ""), want) {
			t.Errorf("list %q: got %q, want %q", list, got, want)
		}
	}
}
