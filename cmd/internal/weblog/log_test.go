package weblog_test

import (
	"bytes"
	"compress/gzip"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/drossel-dev/drossel/cmd/internal/lines"
	"github.com/drossel-dev/drossel/cmd/internal/weblog"
	"github.com/drossel-dev/drossel/test/accesslog"
	"github.com/drossel-dev/drossel/test/machine"
)

const small = "../../../test/data/small.log"

var start = time.Date(2026, 3, 1, 9, 0, 0, 0, time.UTC)

func line(second int, path string) string {
	at := start.Add(time.Duration(second) * time.Second)
	return fmt.Sprintf(`192.0.2.1 - - [%s] "GET %s HTTP/1.1" 200 7`, at.Format("02/Jan/2006:15:04:05 -0700"), path)
}

func gzipped(t *testing.T, content string) string {
	t.Helper()
	var b bytes.Buffer
	w := gzip.NewWriter(&b)
	if _, err := io.WriteString(w, content); err != nil {
		t.Fatal(err)
	}
	if err := w.Close(); err != nil {
		t.Fatal(err)
	}
	return b.String()
}

// write writes files into a new folder and returns their names, sorted.
func write(t *testing.T, contents map[string]string) (names []string) {
	t.Helper()
	dir := t.TempDir()
	for name, content := range contents {
		name = filepath.Join(dir, name)
		if err := os.WriteFile(name, []byte(content), 0o600); err != nil {
			t.Fatal(err)
		}
		names = append(names, name)
	}
	slices.Sort(names)
	return names
}

// readAll reads files to their end.
func readAll(t *testing.T, names []string, stdin string, opt weblog.Options) (all []*weblog.Entry, sum weblog.Summary) {
	t.Helper()
	log, err := weblog.Open(names, strings.NewReader(stdin), opt)
	if err != nil {
		t.Fatalf("Open: %v", err)
	}
	defer log.Close()
	for {
		e, err := log.Next()
		if err == io.EOF {
			return all, log.Summary()
		}
		if err != nil {
			t.Fatalf("Next after %d: %v", len(all), err)
		}
		all = append(all, e)
	}
}

// read reads a text as standard input.
func read(t *testing.T, content string) ([]*weblog.Entry, weblog.Summary) {
	t.Helper()
	return readAll(t, []string{"-"}, content, weblog.Options{})
}

func paths(entries []*weblog.Entry) (all []string) {
	for _, e := range entries {
		all = append(all, e.Path)
	}
	return all
}

func inOrder(entries []*weblog.Entry) bool {
	return slices.IsSortedFunc(entries, func(a, b *weblog.Entry) int { return a.At.Compare(b.At) })
}

func TestLogSortsStably(t *testing.T) {
	var content strings.Builder
	var want []string
	for i := range 60 { // seconds 1, 0, 1, 0, ...: within a second the order of the lines must stay
		fmt.Fprintln(&content, line((i+1)%2, fmt.Sprint("/", i)))
	}
	for _, first := range []int{1, 0} {
		for i := first; i < 60; i += 2 {
			want = append(want, fmt.Sprint("/", i))
		}
	}
	entries, _ := read(t, content.String())
	if got := paths(entries); !slices.Equal(got, want) {
		t.Errorf("order is %v, want %v", got, want)
	}
	if first := entries[0].Line; first != 2 {
		t.Errorf("first entry is of line %d, want 2", first)
	}
}

// TestLogWindow: a request that was logged 65,535 lines too late finds its place, and one that came later still takes the
// time of the one before it.
func TestLogWindow(t *testing.T) {
	machine.Sweep(t)
	for lines, late := range map[int]int64{1<<16 - 1: 0, 1<<16 + 10: 1} {
		var content strings.Builder
		for i := range lines {
			fmt.Fprintln(&content, line(60+i/100, "/"))
		}
		fmt.Fprintln(&content, line(0, "/late"))
		entries, sum := read(t, content.String())
		at := slices.IndexFunc(entries, func(e *weblog.Entry) bool { return e.Path == "/late" })
		if len(entries) != lines+1 || !inOrder(entries) || sum.Late != late || (at == 0) != (late == 0) {
			t.Errorf("%d lines: %d entries, in order %v, the late one at %d, %d late; want %d late", lines, len(entries),
				inOrder(entries), at, sum.Late, late)
		}
	}
}

func TestLogLines(t *testing.T) {
	long := strings.Repeat("x", 64<<10-len(line(0, "/")))
	for name, test := range map[string]struct {
		content string
		entries int
		bad     []weblog.BadLine
	}{
		"empty":             {"", 0, nil},
		"one byte":          {"\x1f", 0, []weblog.BadLine{{Number: 1, Why: "matches no known format", Excerpt: "?"}}},
		"blank lines":       {"\n \r\n\t\n\r\n", 0, nil},
		"CRLF":              {line(1, "/") + "\r\n" + line(2, "/") + "\r\n", 2, nil},
		"longest":           {line(1, "/"+long) + "\n" + line(2, "/"), 2, nil},
		"one byte too long": {line(1, "/"+long+"x") + "\n" + line(2, "/"), 1, tooLong(1)},
		"very long":         {line(2, "/") + "\n" + line(1, "/"+long+long+long) + "\n" + line(2, "/"), 2, tooLong(2)},
	} {
		t.Run(name, func(t *testing.T) {
			entries, sum := read(t, test.content)
			if len(entries) != test.entries || sum.Entries != int64(test.entries) || sum.Skipped != int64(len(test.bad)) {
				t.Errorf("%d entries and %d skipped, want %d and %d", len(entries), sum.Skipped, test.entries, len(test.bad))
			}
			if diff := cmp.Diff(test.bad, sum.Bad); diff != "" {
				t.Errorf("bad lines (-want +got):\n%s", diff)
			}
		})
	}
}

func tooLong(number int) []weblog.BadLine {
	excerpt := line(1, "/"+strings.Repeat("x", 100))[:77] + "..."
	return []weblog.BadLine{{Number: number, Why: "longer than 65536 bytes", Excerpt: excerpt}}
}

func TestLogKeepsFirstBadLines(t *testing.T) {
	var content strings.Builder
	for i := range 8 {
		fmt.Fprintf(&content, "%s\nbad \x1b[31m%d\n", line(i, "/"), i)
	}
	entries, sum := read(t, content.String())
	if sum.Skipped != 8 || len(entries) != 8 {
		t.Errorf("%d skipped and %d entries, want 8 and 8", sum.Skipped, len(entries))
	}
	var want []weblog.BadLine
	for i := range 5 {
		want = append(want, weblog.BadLine{Number: 2*i + 2, Why: "no [time] after host, ident and user",
			Excerpt: fmt.Sprintf("bad ?[31m%d", i)})
	}
	if diff := cmp.Diff(want, sum.Bad); diff != "" {
		t.Errorf("bad lines (-want +got):\n%s", diff)
	}
}

// TestLogFiles reads rotated logs, one that two servers wrote at the same time, and standard input: all in the order of
// time, whatever order they are named in.
func TestLogFiles(t *testing.T) {
	part := func(name string, from, step int) string {
		var b strings.Builder
		for i := range 100 {
			fmt.Fprintln(&b, line(from+i*step, fmt.Sprintf("/%s/%d", name, i)))
		}
		return b.String()
	}
	names := write(t, map[string]string{
		"access.log": part("new", 2000, 1) + "bad\n", "access.log.1": part("old", 1000, 1),
		"access.log.2.gz": gzipped(t, part("oldest", 0, 1)), "other.log": part("other", 0, 30), "empty.log": "", "junk.log": "bad\nbad\n",
	})
	entries, sum := readAll(t, append(names, "-"), part("stdin", 500, 2), weblog.Options{})
	if len(entries) != 500 || !inOrder(entries) || sum.Entries != 500 || sum.Skipped != 3 || sum.Late != 0 {
		t.Fatalf("%d entries, in order %v, %+v; want 500", len(entries), inOrder(entries), sum)
	}
	seen := map[string]bool{}
	for _, e := range entries {
		seen[e.Path] = true
		if want := filepath.Base(e.File); strings.HasPrefix(e.Path, "/new/") && want != "access.log" {
			t.Fatalf("%s is of %s", e.Path, e.File)
		}
	}
	if len(seen) != 500 {
		t.Errorf("%d different paths, want 500", len(seen))
	}
	if bad := sum.Bad; len(bad) != 3 || bad[0].File != names[0] || bad[0].Number != 101 || bad[2].File != names[4] {
		t.Errorf("bad lines are %+v", bad)
	}
	if len(sum.Files) != 7 || sum.Files[4].Skipped != 2 || sum.Files[6].Name != "standard input" || sum.Files[6].Entries != 100 {
		t.Errorf("files are %+v", sum.Files)
	}
}

// TestLogArranged: logs that were joined with the newest first, as cat access.log* does, are each read at their time.
func TestLogArranged(t *testing.T) {
	machine.Sweep(t)
	part := func(from, lines int) string {
		var b strings.Builder
		for i := range lines {
			fmt.Fprintln(&b, line(from+i/100, fmt.Sprint("/", from)))
		}
		return b.String()
	}
	joined := gzipped(t, part(9000, 70_000)+"bad\n") + gzipped(t, part(6000, 500)+part(3000, 500)) +
		gzipped(t, part(0, 500))
	names := write(t, map[string]string{"joined.log": joined})
	for _, name := range []string{"-", names[0]} {
		log, err := weblog.Open([]string{name}, strings.NewReader(joined), weblog.Options{})
		if err != nil {
			t.Fatal(err)
		}
		for err == nil {
			_, err = log.Next()
		}
		if !errors.Is(err, weblog.ErrOrder) {
			t.Fatalf("%s: error %v, want ErrOrder", name, err)
		}
		if log, err = log.Arranged(); err != nil {
			t.Fatal(err)
		}
		defer log.Close()
		var entries []*weblog.Entry
		for {
			e, err := log.Next()
			if err == io.EOF {
				break
			} else if err != nil {
				t.Fatal(err)
			}
			entries = append(entries, e)
		}
		sum := log.Summary()
		if len(entries) != 71_500 || !inOrder(entries) || entries[0].Path != "/0" || entries[500].Path != "/3000" || entries[1500].Path != "/9000" {
			t.Errorf("%s: %d entries, in order %v, first %+v", name, len(entries), inOrder(entries), entries[0])
		}
		if sum.Late != 0 || sum.Entries != 71_500 || sum.Skipped != 1 || len(sum.Files) != 1 || sum.Bad[0].Number != 70_001 {
			t.Errorf("%s: %+v", name, sum)
		}
	}
}

// TestLogArrangedStaysUnsorted: requests that were logged hours late, one here and one there, begin no log of their own.
func TestLogArrangedStaysUnsorted(t *testing.T) {
	machine.Sweep(t)
	var content strings.Builder
	const lines, late = 80_000, 120
	for i := range lines {
		fmt.Fprintln(&content, line(20_000+i/10, "/"))
		if i > lines-late*20 && i%20 == 0 {
			fmt.Fprintln(&content, line(0, "/late"))
		}
	}
	log, err := weblog.Open([]string{"-"}, strings.NewReader(content.String()), weblog.Options{})
	for err == nil {
		_, err = log.Next()
	}
	if !errors.Is(err, weblog.ErrOrder) {
		t.Fatalf("error %v, want ErrOrder", err)
	}
	if log, err = log.Arranged(); err != nil {
		t.Fatal(err)
	}
	defer log.Close()
	n := 0
	for ; err == nil; n++ {
		_, err = log.Next()
	}
	if sum := log.Summary(); err != io.EOF || n-1 != int(sum.Entries) || sum.Late < 100 || sum.Entries < lines+100 {
		t.Errorf("%v after %d entries, %+v", err, n-1, sum)
	}
}

// TestLogRotatedWithinASecond: the older file's requests of that second come first, though it is named last.
func TestLogRotatedWithinASecond(t *testing.T) {
	names := write(t, map[string]string{
		"access.log":   line(9, "/3") + "\n" + line(9, "/4") + "\n" + line(10, "/5") + "\n",
		"access.log.1": line(8, "/0") + "\n" + line(9, "/1") + "\n" + line(9, "/2") + "\n",
	})
	entries, _ := readAll(t, names, "", weblog.Options{})
	if got := paths(entries); !slices.Equal(got, []string{"/0", "/1", "/2", "/3", "/4", "/5"}) {
		t.Errorf("order is %v, want 0 to 5", got)
	}
}

// TestLogOfManyFiles: files that wait for their turn, and those that have ended, take next to no memory.
func TestLogOfManyFiles(t *testing.T) {
	const files = 500
	contents := map[string]string{}
	for i := range files {
		contents[fmt.Sprintf("%03d.log.gz", i)] = gzipped(t, line(i, "/")+"\n"+line(i, "/")+"\n")
	}
	names := write(t, contents)
	held := func() int64 {
		var m runtime.MemStats
		runtime.GC()
		runtime.ReadMemStats(&m)
		return int64(m.HeapAlloc)
	}
	before := held()
	log, err := weblog.Open(names, nil, weblog.Options{})
	if err != nil {
		t.Fatal(err)
	}
	defer log.Close()
	waiting := held() - before
	n := 0
	for ; err == nil; n++ {
		_, err = log.Next()
	}
	ended := held() - before
	if err != io.EOF || n-1 != 2*files || waiting > 8<<20 || ended > 8<<20 {
		t.Errorf("%v after %d entries; %d bytes for files that wait, %d for those that ended", err, n-1, waiting, ended)
	}
	runtime.KeepAlive(log)
}

func TestLogPropagatesErrors(t *testing.T) {
	whole := gzipped(t, strings.Repeat(line(1, "/")+"\n", 100))
	names := write(t, map[string]string{"cut.log.gz": whole[:len(whole)-8]})
	log, err := weblog.Open(names, nil, weblog.Options{})
	if err != nil {
		t.Fatal(err)
	}
	defer log.Close()
	n := 0
	for ; err == nil; n++ {
		_, err = log.Next()
	}
	if n != 101 || !errors.Is(err, lines.ErrCorrupt) || !strings.Contains(err.Error(), names[0]) {
		t.Errorf("after %d entries: %v; want 100 and ErrCorrupt that names the file", n-1, err)
	}
	if _, err := weblog.Open([]string{names[0], names[0] + ".no"}, nil, weblog.Options{}); !errors.Is(err, os.ErrNotExist) {
		t.Errorf("absent file: error %v, want ErrNotExist", err)
	}
	if _, err := weblog.Open([]string{filepath.Dir(names[0])}, nil, weblog.Options{}); err == nil || !strings.Contains(err.Error(), filepath.Dir(names[0])) {
		t.Errorf("directory: error %v, want one that names it", err)
	}
	if _, err := weblog.Open(names, nil, weblog.Options{Format: "squid"}); !errors.Is(err, weblog.ErrFormat) {
		t.Errorf("error %v, want ErrFormat", err)
	}
	if _, err := weblog.Open(names, nil, weblog.Options{Client: "server"}); !errors.Is(err, weblog.ErrClient) {
		t.Errorf("error %v, want ErrClient", err)
	}
}

func TestAttributes(t *testing.T) {
	entries, _ := read(t, `192.0.2.1 - - [01/Mar/2026:09:00:03 +0000] "GET http://Example.com:80//%61?b=c HTTP/1.1" 200 7 "-" "curl/8"`)
	e := entries[0]
	want := map[string]string{"ip": "192.0.2.1", "method": "GET", "path": "//%61", "route": "/a", "query": "b=c",
		"host": "example.com", "proto": "HTTP/1.1", "status": "200", "agent": "curl/8"}
	if diff := cmp.Diff(want, e.Attributes()); diff != "" {
		t.Errorf("attributes (-want +got):\n%s", diff)
	}
	names := weblog.AttributeNames()
	if !slices.IsSorted(names) || len(names) != 12 {
		t.Errorf("names are %v, want 12 sorted ones", names)
	}
	for _, name := range append(names, "colour", "") {
		value, ok := e.Attribute(name)
		if _, has := want[name]; value != want[name] || ok != has {
			t.Errorf("Attribute(%q) = %q, %v; want %q, %v", name, value, ok, want[name], has)
		}
	}
}

func TestSmallLog(t *testing.T) {
	entries, sum := readAll(t, []string{small}, "", weblog.Options{})
	var numbers []int
	for _, b := range sum.Bad {
		numbers = append(numbers, b.Number)
	}
	if len(entries) != 53 || sum.Skipped != 6 || !slices.Equal(numbers, []int{19, 32, 42, 53, 55}) {
		t.Errorf("%d entries, %d skipped, first bad %v; want 53, 6, [19 32 42 53 55]", len(entries), sum.Skipped, numbers)
	}
	if !inOrder(entries) {
		t.Error("entries are not in the order of time")
	}
	users := map[string]int{}
	for _, e := range entries {
		users[e.User]++
	}
	want := map[string]int{"": 26, "alice": 8, "bob": 16, "carol jones": 3}
	if diff := cmp.Diff(want, users); diff != "" {
		t.Errorf("entries by user (-want +got):\n%s", diff)
	}
}

// TestAccessLog reads a large log: 10,000 lines, which are not in the order of time.
func TestAccessLog(t *testing.T) {
	log := accesslog.Generate(t, machine.Rand(t, 0))
	entries, sum := readAll(t, []string{log.File}, "", weblog.Options{})
	ips := map[string][]time.Time{}
	for _, e := range entries {
		ips[e.IP] = append(ips[e.IP], e.At)
	}
	if diff := cmp.Diff(log.Arrivals, ips); diff != "" {
		t.Errorf("requests by address (-want +got):\n%s", diff)
	}
	if len(entries) != 10000 || sum.Skipped != 0 || sum.Late != 0 {
		t.Errorf("%d entries, %d skipped, %d late, want 10000, 0, 0", len(entries), sum.Skipped, sum.Late)
	}
	if !inOrder(entries) {
		t.Error("entries are not in the order of time")
	}
	t.Logf("%d addresses from %v to %v", len(ips), entries[0].At, entries[len(entries)-1].At)
}
