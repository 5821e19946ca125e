package arch

import (
	"os"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
)

var (
	linkTarget = regexp.MustCompile(`\]\(([^)\s]+)\)`)
	fenced     = regexp.MustCompile("(?ms)^```.*?^```$")
	heading    = regexp.MustCompile(`(?m)^#+ (.*)$`)
	pageName   = regexp.MustCompile(`([\w./-]*\w\.md)\b(?:#([\w-]+))?`)
	noAnchor   = regexp.MustCompile(`[^\p{L}\p{N} _-]`)
)

// anchorsOf caches the result of anchors, because many links lead to a few long pages.
var anchorsOf sync.Map

// anchors returns those of the headings of a page.
func anchors(text string) (all []string) {
	if cached, ok := anchorsOf.Load(text); ok {
		return cached.([]string)
	}
	for _, m := range heading.FindAllStringSubmatch(fenced.ReplaceAllString(text, ""), -1) {
		all = append(all, strings.ReplaceAll(noAnchor.ReplaceAllString(strings.ToLower(m[1]), ""), " ", "-"))
	}
	anchorsOf.Store(text, all)
	return all
}

// deadLinks returns the links of a page that lead nowhere in the repository. read returns the text of a file, and whether there is one.
func deadLinks(page string, read func(name string) (string, bool)) (dead []string) {
	text, _ := read(page)
	for _, m := range linkTarget.FindAllStringSubmatch(fenced.ReplaceAllString(text, ""), -1) {
		name, anchor, _ := strings.Cut(m[1], "#")
		if strings.Contains(name, ":") {
			continue
		}
		at := page
		if name != "" {
			at = path.Join(path.Dir(page), name)
		}
		if there, ok := read(at); !ok || anchor != "" && !slices.Contains(anchors(there), anchor) {
			dead = append(dead, m[1])
		}
	}
	return dead
}

// TestLinks: what pages link to is there.
func TestLinks(t *testing.T) {
	for _, name := range tracked(t) {
		if path.Ext(name) != ".md" {
			continue
		}
		for _, link := range deadLinks(name, func(name string) (string, bool) {
			text, err := os.ReadFile(filepath.Join(root, name))
			info, missing := os.Stat(filepath.Join(root, name))
			return string(text), err == nil || missing == nil && info.IsDir()
		}) {
			t.Errorf("%s links to %s, which is not there", name, link)
		}
	}
	pages := map[string]string{
		"a/b.md": "[1](#one-two) [2](#three) [3](../c.md#x) [4](d.md) [5](https://example.org/x) [6](../c.md#y)\n# One, `two`\n```\n# three\n```\n", "c.md": "## X",
	}
	got := deadLinks("a/b.md", func(name string) (string, bool) { text, ok := pages[name]; return text, ok })
	if want := []string{"#three", "d.md", "../c.md#y"}; !slices.Equal(got, want) {
		t.Errorf("%q are found, want %q", got, want)
	}
}

// deadPages returns the pages that comments of a Go file name and that are neither in its folder nor at that path in the repository.
func deadPages(s source, read func(name string) (string, bool)) (dead []string) {
	for _, comment := range s.file.Comments {
		text := comment.Text()
		if !strings.Contains(text, ".md") { // much faster than pageName
			continue
		}
		for _, m := range pageName.FindAllStringSubmatch(text, -1) {
			there, ok := read(path.Join(s.dir(), m[1]))
			if !ok {
				there, ok = read(m[1])
			}
			if !ok || m[2] != "" && !slices.Contains(anchors(there), m[2]) {
				dead = append(dead, m[0])
			}
		}
	}
	return dead
}

// TestPagesInComments: the pages that comments send the reader to are there.
func TestPagesInComments(t *testing.T) {
	for _, s := range sources(t) {
		for _, page := range deadPages(s, func(name string) (string, bool) {
			text, err := os.ReadFile(filepath.Join(root, name))
			return string(text), err == nil
		}) {
			t.Errorf("a comment in %s names %s, which is not there", s.name, page)
		}
	}
	pages := map[string]string{"a/DESIGN.md": "# One two", "README.md": ""}
	const text = "package a // see DESIGN.md\n// README.md, DESIGN.md#one-two\n// DESIGN.md#three\n// b/DESIGN.md\nconst b = `c.md`\n"
	got := deadPages(parse(t, "a/b.go", text), func(name string) (string, bool) { text, ok := pages[name]; return text, ok })
	if want := []string{"DESIGN.md#three", "b/DESIGN.md"}; !slices.Equal(got, want) {
		t.Errorf("%q are found, want %q", got, want)
	}
}
