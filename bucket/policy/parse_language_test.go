package policy

import (
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"go.yaml.in/yaml/v3"

	"github.com/drossel-dev/drossel/bucket/policy/yamltext"
)

// values are the words that a field may have as its value.
var values = map[string][]string{
	"on_missing": onMissings, "consistency": consistencies, "on_unreachable": unreachables, "on_owner_loss": ownerLosses, "store": stores, "algorithm": algorithms,
	"per": usagePers,
}

// literal returns the text of a literal or constant, and fails the test if an expression is neither.
func literal(t *testing.T, e ast.Expr) string {
	t.Helper()
	if l, ok := e.(*ast.BasicLit); ok {
		if text, err := strconv.Unquote(l.Value); err == nil {
			return text
		}
	}
	t.Errorf("%v: write the word out, so that this test finds it", e)
	return ""
}

// grammarWords returns the words that the source of this package reads, as the table of the language has them.
func grammarWords(t *testing.T) (words []string) {
	t.Helper()
	files, err := filepath.Glob("*.go")
	if err != nil {
		t.Fatal(err)
	}
	for _, name := range files {
		if strings.HasSuffix(name, "_test.go") || name == "override.go" || name == "override_parse.go" { // which read no files
			continue
		}
		source, err := parser.ParseFile(token.NewFileSet(), name, nil, 0)
		if err != nil {
			t.Fatal(err)
		}
		words = append(words, wordsOfSource(t, source)...)
	}
	return words
}

func wordsOfSource(t *testing.T, source *ast.File) (words []string) {
	t.Helper()
	ast.Inspect(source, func(n ast.Node) bool {
		switch n := n.(type) {
		case *ast.CompositeLit:
			if name, ok := n.Type.(*ast.Ident); ok && name.Name == "grammar" {
				words = append(words, wordsOfGrammar(t, n)...)
			}
		case *ast.CallExpr:
			called, ok := n.Fun.(*ast.SelectorExpr)
			if ok && called.Sel.Name == "enum" {
				field := literal(t, n.Args[2])
				if values[field] == nil {
					t.Errorf("the values of %s are words: add them to values in this test", field)
				}
				for _, value := range values[field] {
					words = append(words, field+": "+value)
				}
			}
			if l, isText := argument(n, 1).(*ast.BasicLit); ok && called.Sel.Name == "recordWord" && isText {
				words = append(words, literal(t, l))
			}
		}
		return true
	})
	return words
}

func argument(call *ast.CallExpr, i int) ast.Expr {
	if i < len(call.Args) {
		return call.Args[i]
	}
	return nil
}

func wordsOfGrammar(t *testing.T, g *ast.CompositeLit) (words []string) {
	t.Helper()
	of := ""
	var known []string
	for _, e := range g.Elts {
		switch field := e.(*ast.KeyValueExpr); field.Key.(*ast.Ident).Name {
		case "name":
			of = literal(t, field.Value)
		case "fields":
			for _, name := range field.Value.(*ast.CompositeLit).Elts {
				known = append(known, literal(t, name))
			}
		}
	}
	if of == "" {
		t.Errorf("the grammar with %q has no name: set name to its name in the language table", known)
	}
	for _, name := range known {
		words = append(words, of+"."+name)
	}
	return words
}

// TestLanguage: each word that is read has its place in the table of the language, and the table has no others.
func TestLanguage(t *testing.T) {
	read := grammarWords(t)
	var listed []string
	for i, words := range language {
		for _, word := range words {
			if slices.Contains(listed, word) {
				t.Errorf("%q is in the table of the language twice", word)
			}
			listed = append(listed, word)
			if isForm := !strings.ContainsAny(word, ".:"); !isForm && !slices.Contains(read, word) {
				t.Errorf("%q of language level %d is no word of the language: it must stay, as files have it", word, i+1)
			}
		}
	}
	for _, word := range read {
		if !slices.Contains(listed, word) {
			t.Errorf("%q is not in the table of the language: add a line at its end, in parse_language.go. Else no member that lacks the word is found", word)
		}
	}
	if len(read) < 60 {
		t.Errorf("only %d words were found in the source", len(read))
	}
}

// TestFirstLevel: what release 0.1 knows is level 1 for ever.
func TestFirstLevel(t *testing.T) {
	if first := language[0]; len(first) != 72 || first[0] != "file.version" || first[71] != "algorithm: calendar" {
		t.Errorf("level 1 has %d words: new ones get a line at the end", len(first))
	}
}

const newWords = `version: 1
api_keys: {required: true}
policies:
  api:
    key: [user]
    on_missing: deny
    limits:
      - {rate: 10/min, algorithm: pacer, max_wait: 2 sec}
      - {quota: 10 per month}
`

func TestWordsAfter(t *testing.T) {
	keys, wait, quota := Word{"api_keys", 3, 2, 1}, Word{"2 sec", 2, 8, 52}, Word{"10 per month", 2, 9, 17}
	for _, c := range []struct {
		text  string
		level int
		want  []Word
	}{
		{newWords, 1, []Word{keys, wait, quota}}, // and not required, which is a part of api_keys
		{newWords, 2, []Word{keys}},
		{newWords, 3, nil},
		{newWords, 99, nil},
		{"version: 1\npolicies: {}\n", 1, nil},
		{"```yaml\nversion: 1\npolicies: {}\n```\n", 1, []Word{{"a Markdown code block", 2, 1, 1}}},
		{"v\x00e\x00r\x00s\x00i\x00o\x00n\x00:\x00 \x001\x00\n\x00p\x00o\x00l\x00i\x00c\x00i\x00e\x00s\x00:\x00 \x00{\x00}\x00", 1,
			[]Word{{"UTF-16 without a byte-order mark", 2, 1, 1}}},
	} {
		set, err := Parse("f", []byte(c.text))
		if err != nil {
			t.Fatalf("%q: %v", c.text, err)
		}
		if diff := cmp.Diff(c.want, set.WordsAfter(c.level)); diff != "" {
			t.Errorf("%q, level %d: %s", c.text, c.level, diff)
		}
	}
	if words := (*Set)(nil).WordsAfter(1); words != nil {
		t.Errorf("no policies have %v", words)
	}
}

// TestTimesOfLevel1: rates, quotas and times that release 0.1 reads are told from those that it refuses.
func TestTimesOfLevel1(t *testing.T) {
	for limit, first := range map[string]bool{
		"rate: 10/s": true, "rate: 10k/250ms": true, "rate: 1_000/hour": true, "rate: 1M/30d": true, "quota: 5/minute": true, "quota: 5/month": true,
		"algorithm: pacer, rate: 5/s, max_wait: 0": true, "algorithm: pacer, rate: 5/s, max_wait: 250ms": true,
		"rate: 10/minute": false, "rate: 10 / s": false, "rate: 10/D": false, "rate: 10 per s": false, "quota: 5/months": false, "quota: 5/w": false,
		"algorithm: pacer, rate: 5/s, max_wait: 2sec": false,
	} {
		set, err := Parse("f", fmt.Appendf(nil, "version: 1\npolicies: {api: {key: [], limits: [{%s}]}}", limit))
		if err != nil {
			t.Fatal(err)
		}
		if words := set.WordsAfter(1); (len(words) == 0) != first {
			t.Errorf("%s: %v are new, want that of level 1: %v", limit, words, first)
		}
	}
}

// TestNestedWords: a field that came after its section is told of beside it.
func TestNestedWords(t *testing.T) {
	documents, err := yamltext.Documents([]byte("new: {with: 1, newer: 2}\nold: {newer: 3}\n"))
	if err != nil {
		t.Fatal(err)
	}
	r, root := &reader{newWords: map[*yaml.Node]Word{}}, documents[0].Content[0]
	note := func(key *yaml.Node, level int) { r.newWords[key] = Word{key.Value, level, key.Line, key.Column} }
	section, old := root.Content[1], root.Content[3]
	note(root.Content[0], 4)
	note(section.Content[0], 4)
	note(section.Content[2], 5)
	note(old.Content[0], 5)
	want := []Word{{"new", 4, 1, 1}, {"newer", 5, 1, 16}, {"newer", 5, 2, 7}}
	if diff := cmp.Diff(want, r.words(root, 0)); diff != "" {
		t.Error(diff)
	}
}
