package migratecmd

import (
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"

	"golang.org/x/net/html"

	"github.com/drossel-dev/drossel/cmd/internal/command/commandtest"
)

// reportFiles has a log in which, within one second, annika asks 12 times and bertil 8 times.
func reportFiles() map[string]string {
	const line = `203.0.113.%d - %s [24/Dec/2026:08:00:00 +0000] "GET /orders?token=sesame HTTP/1.1" 200 1 "-" "<script>x</script>"` + "\n"
	return map[string]string{
		"a.log":       strings.Repeat(fmt.Sprintf(line, 7, "annika"), 12) + strings.Repeat(fmt.Sprintf(line, 8, "bertil"), 8) + "a broken line with sesame\n",
		"shadow.yaml": "{version: 1, policies: {api: {key: [ip], limits: [{name: minute, rate: 11/min}, {name: trial, rate: 3/h, shadow: true}]}}}",
		"secret.yaml": "{version: 1, attributes: {user: {hash: true}, path: {hash: true}}, policies: {api: {key: [user], limits: [{rate: 10/min}]}}}",
		"masked.yaml": "{version: 1, attributes: {ip: {ipv4: 24}}, policies: {api: {key: [ip], limits: [{rate: 10/min}]}}}",
		"tenant.yaml": "{version: 1, policies: {api: {key: [tenant], limits: [{rate: 10/min}]}}}",
		"old.html":    "an earlier report",
	}
}

// reportText returns the text of a page, which must neither run nor load anything.
func reportText(t *testing.T, page string) string {
	t.Helper()
	var text strings.Builder
	for n := range commandtest.Must(html.Parse(strings.NewReader(page))).Descendants() {
		loads := slices.ContainsFunc(n.Attr, func(a html.Attribute) bool {
			return a.Key == "src" || a.Key == "href" && !strings.HasPrefix(a.Val, "#")
		})
		switch {
		case loads || n.Data == "script":
			t.Errorf("the page has <%s> with %v", n.Data, n.Attr)
		case n.Type == html.TextNode && n.Parent.Data != "style":
			text.WriteString(n.Data)
		}
	}
	return strings.Join(strings.Fields(text.String()), " ")
}

func TestReplayHTML(t *testing.T) {
	commandtest.Chdir(t, reportFiles())
	for args, tt := range map[string]struct{ has, lacks []string }{
		"a.log": {has: []string{"1 of 2 keys would be limited.", "10 % of the requests", "203.0.113.7, 2 times", "from 24 Dec 2026, 08:00:00",
			"With half the rate, 2 keys", "With twice the rate, 0 keys", "203.0.113.8 (3)", "GET /orders", "<script>x</script>", "Part of the log"}},
		"- --rate 100/min":           {has: []string{"Nobody would be limited.", "Of 20 requests"}},
		"a.log - --key agent":        {has: []string{"</script>", ", 30 times"}},
		"a.log --hide-keys":          {has: []string{"key 1, 2 times", "key 2 (3)"}, lacks: []string{"203.0", "orders", "script"}},
		"a.log --key query":          {has: []string{"key 1, 10 times"}},
		"a.log --policy shadow.yaml": {has: []string{"api:minute, every time", "With shadow limits enforced, 2 keys"}},
		"a.log --policy secret.yaml": {has: []string{"1 of 2 keys", "hash-"}, lacks: []string{"annika", "bertil", "orders"}},
		"a.log --policy masked.yaml": {has: []string{"203.0.113.0/24, 10 times"}},
		"a.log --compare 1.2x --compare 7/min --compare shadow.yaml --compare tenant.yaml": {
			has:   []string{"With 1.2 times the rate, 0 keys", "With 7/min, 2 keys", "With shadow.yaml, 1 key", "With tenant.yaml, no request could be decided"},
			lacks: []string{"twice"},
		},
	} {
		got := drossel.Run(t, reportFiles()["a.log"], strings.Fields("replay --nodes 1 --html - "+args)...)
		if got.Code != 0 || !strings.HasPrefix(got.Stdout, "<!doctype html>") {
			t.Fatalf("%s: %+v", args, got)
		}
		text := reportText(t, got.Stdout)
		for _, want := range tt.has {
			if !strings.Contains(text, want) {
				t.Errorf("%s: the page lacks %q: %s", args, want, text)
			}
		}
		for _, unwanted := range append(tt.lacks, "sesame", "ZgotmplZ", "NaN") { // the second marks a value that html/template has refused
			if strings.Contains(got.Stdout, unwanted) {
				t.Errorf("%s: the page has %q", args, unwanted)
			}
		}
	}
}

func TestReplayHTMLKeepsFiles(t *testing.T) {
	files := reportFiles()
	packed := zipped(t, files["a.log"])
	files["cut.gz"] = packed[:len(packed)-6]
	commandtest.Chdir(t, files)
	for args, want := range map[string]string{
		"--html old.html cut.gz":                 "no HTML report was written",
		"--html old.html shadow.yaml":            "no line was understood",
		"--html new.html -":                      "no request was decided",
		"--html old.html old.html":               "reads this file",
		"--html a.log cut.gz":                    "this file exists",
		"--html . a.log":                         "not a regular file",
		"--html none/new.html a.log":             "--html none/new.html",
		"--html old.html a.log --compare 0x":     "above 0",
		"--html old.html a.log --compare 5/moon": "such as 30/min",
		"--html - --json a.log":                  "give --html a file",
		"--hide-keys a.log":                      "add --html",
	} {
		if got := drossel.Run(t, "", strings.Fields("replay --nodes 1 "+args)...); got.Code == 0 ||
			!strings.Contains(got.Stderr, want) {
			t.Errorf("%s: %+v, want %q", args, got, want)
		}
	}
	for _, f := range commandtest.Must(os.ReadDir(".")) {
		if want, ok := files[f.Name()]; !ok || string(commandtest.Must(os.ReadFile(f.Name()))) != want {
			t.Errorf("a failed run has written %s", f.Name())
		}
	}
	for _, name := range []string{"old.html", "new.html"} {
		got := drossel.Run(t, "", "replay", "a.log", "--json", "--html", name)
		if got.Code != 0 || !strings.Contains(got.Stdout, `"denied":2`) || !strings.HasSuffix(string(commandtest.Must(os.ReadFile(name))), "</html>\n") {
			t.Errorf("%s: %+v", name, got)
		}
	}
}
