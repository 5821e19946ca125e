package yamltext_test

import (
	"errors"
	"runtime"
	"strings"
	"testing"
	"unicode/utf16"

	"go.yaml.in/yaml/v3"
	"pgregory.net/rapid"

	"github.com/drossel-dev/drossel/bucket/policy/yamltext"
	"github.com/drossel-dev/drossel/test/machine"
)

// read returns the documents of a text as people save it.
func read(text string) ([]*yaml.Node, error) {
	plain, err := yamltext.Plain([]byte(text))
	if err != nil {
		return nil, err
	}
	return yamltext.Documents(plain)
}

func TestSyntaxErrorMessages(t *testing.T) {
	const begin = "version: 1\npolicies:\n  api:\n"
	for _, c := range []struct{ name, text, want string }{
		{"a tab", begin + "    key: []\n\t  limits: []\n",
			"5:1: indented with a tab, which YAML does not allow: use spaces"},
		{"a tab behind spaces", begin + "  \tkey: []\n",
			"4:3: indented with a tab, which YAML does not allow: use spaces"},
		{"a fence", "here it is:\n\n```yaml\nversion: 1\n```\n",
			"3:1: Markdown code fence (```): remove the fences and everything outside them"},
		{"one fence", "```yaml\nversion: 1\n",
			"1:1: Markdown code fence (```): remove the fences and everything outside them"},
		{"another fence", "version: 1\n~~~\n- a",
			"2:1: Markdown code fence (~~~): remove the fences and everything outside them"},
		{"a non-breaking space", "version:\u00a01\npolicies: {}\n",
			"1:9: a non-breaking space (U+00A0), probably from a web page or word processor: use a plain space"},
		{"one above a comment", "version:\u00a01 # of this\n\n# Some\n# lines.\npolicies: {}\n",
			"1:9: a non-breaking space (U+00A0), probably from a web page or word processor: use a plain space"},
		{"typographic quotes", begin + "    when: {route: “/v1: a”, b: ‘c, d’}\n",
			"4:19: “ is a typographic quote, which YAML treats as an ordinary character: write \" or '"},
		{"no space after a colon", begin + "    key:[user]\n    limits: []\n",
			"4:9: missing space after the colon: write key: [user]"},
		{"no space after the last colon", begin + "    key: []\n    limits:[]\n",
			"5:12: missing space after the colon: write limits: []"},
		{"no colon", "version: 1\npolicies\n  api: 1\n",
			"2:1: missing colon after policies: write policies: and a space"},
		{"indented too deep", begin + "    key: [user]\n      limits: []\n",
			"5:7: indented deeper than the line above, which already has a value: indent both lines equally"},
		{"indented too little", begin + "    key: [user]\n   limits: []\n",
			"5:4: indented by 3, which matches no line above: want 0 or 2 or 4"},
		{"an item indented too little", begin + "    limits:\n      - rate: 1/s\n     - rate: 2/s\n",
			"6:6: indented by 5, which matches no line above: want 0 or 2 or 4 or 6 or 8"},
		{"a bracket that is not closed", "version: 1\npolicies: {api: {key: [user], limits: [{rate: 1/s}]}\n",
			"2:11: this { is not closed: add the matching }"},
		{"another is closed", begin + "    limits: [{rate: 1/s]\n",
			"4:24: this ] does not match the { at line 4, column 14: add } first"},
		{"quotes that are not closed", "a: {b: \"x}\nc: 1\n",
			"1:8: the string that starts here with \" is not closed: add another \" at its end"},
		{"a star", "when:\n  host: *.example.com\n", "2:9: a value can't begin with *: put it in quotes"},
		{"a percentage", "a: {b: %5}\n", "1:8: a value can't begin with %: put it in quotes"},
		{"two colons", "a:\n  b: c: d\n",
			"2:7: a second colon in the line: quote the value if it contains the colon, or start a new line"},
		{"no space after a dash", "a:\n  -{b: c}\n  - {d: e}\n",
			"2:4: missing space after -: put a space before the list item"},
		{"an equals sign", "version = 1\npolicies: {}\n", "1:1: a field needs a colon instead of =: write version: 1"},
		{"a semicolon", "a: [{b: 5/s; c: 1}]\n",
			"1:15: a second colon before the next comma: separate fields with a comma, or quote a value that contains a colon"},
		{"no comma", "a: {b: [c]\n  d: {e: f}}\n",
			"2:4: a second colon before the next comma: separate fields with a comma, or quote a value that contains a colon"},
		{"text behind quotes", "a: \"b\" c\nd: 1\n",
			"1:7: unexpected text after the closing quote: quote the whole value"},
		{"commas of JSON", "a: [b],\nc: [d]\n", "1:7: unexpected comma after the value: remove it"},
		{"Windows-1252", "version: 1\nname: Zo\xeb\n",
			"2:9: byte 0xEB is not valid UTF-8, so the text is in another encoding, such as Windows-1252: save it as UTF-8"},
		{"half a character of UTF-16", "\xff\xfea\x00b",
			"1:1: the text is UTF-16 and its last character is truncated: save it again as UTF-8"},
	} {
		t.Run(c.name, func(t *testing.T) {
			for _, text := range []string{c.text, strings.ReplaceAll(c.text, "\n", "\r\n")} {
				_, err := read(text)
				wrong, ok := errors.AsType[*yamltext.Error](err)
				if !ok || wrong.Error() != c.want {
					t.Errorf("%v\nwant %s", err, c.want)
				}
				if strings.HasPrefix(text, "\xff\xfe") {
					break
				}
			}
		})
	}
}

// TestSlips has texts that are YAML, and do not mean what they look like.
func TestSlips(t *testing.T) {
	const space = ": a non-breaking space (U+00A0), probably from a web page or word processor: use a plain space"
	for text, want := range map[string]string{
		"a:\n\u00a0\u00a0b: 1\n":    "2:1" + space + " (misleads)",
		"a: {b:\u00a01}":            "1:7" + space,
		"a: 5/s\u00a0\r\n":          "1:7" + space,
		"a: [b\u00a0, c\u00a0d]":    "1:6" + space,
		"a:\n  - \u200bb: 1":        "2:5: a zero-width space (U+200B), probably from a web page or word processor: use a plain space",
		"a: “b”":                    "1:4: “ is a typographic quote, which YAML treats as an ordinary character: write \" or '",
		"a: [x, {b: ‘c’}]":          "1:12: ‘ is a typographic quote, which YAML treats as an ordinary character: write \" or '",
		"a: [{rate:5/s, burst: 2}]": "1:11: missing space after the colon: write rate: 5/s",
		"a: {user:present}":         "1:10: missing space after the colon: write user: present",
		"a:\n  - rate:5/s":          "2:10: missing space after the colon: write rate: 5/s",
		"a:\n  - 2001:db8::1\n  - ::1\n  - http://b\n  - fe80:1::2":               "",
		"a: \"“b”\u00a0\" # “c” \u00a0d\nb: it’s":                                 "",
		"a: {b: c:d, \"e\":f, g: [h:i], j: http://k}\nl: |\n  “m”\n  n:o\np: q:r": "",
	} {
		got := ""
		for _, e := range yamltext.Slips([]byte(text)) {
			if got += e.Error(); e.Misleads {
				got += " (misleads)"
			}
			if e.Hint != strings.Contains(e.Text, "colon") {
				t.Errorf("%q: %+v", text, e)
			}
		}
		if got != want {
			t.Errorf("%q: %q, want %q", text, got, want)
		}
	}
}

// TestRead has texts that are read as if they were written plainly.
func TestRead(t *testing.T) {
	const text = "# ë\nversion: 1\nname: Zoë\n"
	little, big := []byte{}, []byte{}
	for _, u := range utf16.Encode([]rune(text)) {
		little, big = append(little, byte(u), byte(u>>8)), append(big, byte(u>>8), byte(u))
	}
	for name, saved := range map[string]string{
		"plain": text, "a byte-order mark": "\uFEFF" + text,
		"UTF-16": "\xff\xfe" + string(little), "UTF-16BE": "\xfe\xff" + string(big),
		"a Markdown block": "```yaml\n" + text[len("# ë\n"):] + "```",
		"a saved one":      "\uFEFF\r\n```\r\n" + text[len("# ë\n"):] + "```\r\n\r\n",
	} {
		docs, err := read(saved)
		if err != nil || len(docs) != 1 || len(docs[0].Content[0].Content) != 4 || docs[0].Content[0].Content[3].Value != "Zoë" ||
			docs[0].Content[0].Line < 2 {
			t.Errorf("%s: %v, %v", name, docs, err)
		}
	}
	for text, want := range map[string]int{"": 0, "# nothing\n": 0, "a: 1\n---\nb: 2\n": 2, "---\n": 1} {
		if docs, err := read(text); len(docs) != want || err != nil {
			t.Errorf("%q: %d documents, %v, want %d", text, len(docs), err, want)
		}
	}
}

// bytesAllocatedToRead returns the memory that reading and diagnosing a text allocates.
func bytesAllocatedToRead(text string) uint64 {
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	yamltext.Slips([]byte(text))
	_, _ = read(text) // most of the texts are invalid
	runtime.ReadMemStats(&after)
	return after.TotalAlloc - before.TotalAlloc
}

// TestLongInputTakesLinearTime measures work in allocated bytes, which do not depend on the
// machine's load. The scanner copies the text that it looks ahead at, so looking at the rest of
// a line for each token allocates a quadratic amount.
func TestLongInputTakesLinearTime(t *testing.T) {
	machine.Sweep(t)
	const (
		size      = 16 << 10
		factor    = 16
		maxGrowth = 3 * factor // slices grow in steps; quadratic growth would be 256
	)
	for _, part := range []string{
		"[", "{a: ", "{a:b, ", "- ", "a:b ", `"`, "“", "\u00a0", "a: b: ", "- a:\n", "```\n", "#", ": ", "/:a", "a::",
		`"a" `, "a=", "[a:b]", "a\u00a0", `["a", `, `{'a': 'b', `, `"a": `,
	} {
		text := strings.Repeat(part, size/len(part))
		short := bytesAllocatedToRead(text)
		long := bytesAllocatedToRead(strings.Repeat(text, factor))
		if long > maxGrowth*short {
			t.Fatalf("%q: %d times the text allocates %d times as much, want at most %d", part, factor, long/short, maxGrowth)
		}
	}
}

func TestPlainIsIdempotent(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		parts := rapid.SampledFrom([]string{"a: b\n", "```\n", "```yaml\n", "\uFEFF", "\n", " ", "# ``` x\n", "ë"})
		text := rapid.SliceOfN(parts, 1, 8).Draw(t, "text")
		saved := []byte(strings.Join(text, ""))
		once, err := yamltext.Plain(saved)
		if err != nil {
			t.Fatal(err)
		}
		if twice, err := yamltext.Plain(once); err != nil || string(twice) != string(once) {
			t.Fatalf("%q becomes %q, and that %q, %v", saved, once, twice, err)
		}
		if strings.Count(string(saved), "\n") != strings.Count(string(once), "\n") {
			t.Fatalf("%q has other lines: %q", saved, once)
		}
	})
}

// FuzzRead checks that every error has a position within the text.
func FuzzRead(f *testing.F) {
	for _, text := range []string{
		"a: [b, {c: \"d\"}]\n- e\n", "a:\n\t- b\n", "a: |\n  b: c: d\n x: '", "```\na: b\n```",
		"\xff\xfea\x00", "a: *b\n", "- - a:b\n  - c", "a\u00a0: b\n-",
	} {
		f.Add([]byte(text))
	}
	f.Fuzz(func(t *testing.T, text []byte) {
		plain, err := yamltext.Plain(text)
		if err == nil {
			_, err = yamltext.Documents(plain)
		}
		if err == nil {
			yamltext.Slips(plain)
		}
		wrong, ok := errors.AsType[*yamltext.Error](err)
		if err != nil && !ok {
			t.Fatalf("%T: %v", err, err)
		}
		breaks := 0 // all that there are in YAML
		for _, b := range []string{"\n", "\r", "\u0085", "\u2028", "\u2029"} {
			breaks += strings.Count(string(plain), b)
		}
		if err != nil && plain != nil && (wrong.Line < 1 || wrong.Line > breaks+2 || wrong.Column < 1 || wrong.Text == "") {
			t.Errorf("%q: %v", text, err)
		}
	})
}

// Stored policy revisions may have these texts, which YAML 1.2 and version 4 of its library refuse.
func TestTextsThatReleasesHaveAccepted(t *testing.T) {
	for _, text := range []string{
		"key: [user]# a comment\n",
		"policies:\n  api:\n    limits:\n      - {name: second,\n  rate: 5/s, burst: 10}\n",
	} {
		if _, err := yamltext.Documents([]byte(text)); err != nil {
			t.Errorf("%q: %v", text, err)
		}
	}
}
