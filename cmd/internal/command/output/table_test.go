package output

import (
	"bytes"
	"fmt"
	"io"
	"strings"
	"testing"

	"pgregory.net/rapid"
)

func TestTable(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		var out bytes.Buffer
		w := NewTable(&out)
		rows := rapid.SliceOfN(rapid.SliceOfN(rapid.StringMatching(`[a-z鍵é ]{0,70}`), 1, 9), 1, 5).Draw(t, "rows")
		for _, cells := range rows {
			fmt.Fprintln(w, strings.Join(cells, "\t"))
		}
		if err := w.Flush(); err != nil {
			t.Fatal(err)
		}
		lines := 0
		for line := range strings.Lines(out.String()) {
			if lines++; DisplayWidth(strings.TrimSuffix(line, "\n")) > TableWidth {
				t.Fatalf("%d columns: %s", DisplayWidth(line), line)
			}
		}
		if lines < len(rows) {
			t.Fatalf("%d lines for %d rows", lines, len(rows))
		}
	})
	var out bytes.Buffer
	w := NewTable(&out)
	fmt.Fprintf(w, "%s\t%s\n", strings.Repeat("a", 60)+strings.Repeat("z", 60), strings.Repeat("word ", 8))
	if err := w.Flush(); err != nil {
		t.Fatal(err)
	}
	gap := strings.Repeat(" ", 76)
	if want := strings.Repeat("a", 37) + "…" + strings.Repeat("z", 36) + "  word word word word word\n" + gap + "word word word\n"; out.String() != want {
		t.Errorf("got\n%swant\n%s", out.String(), want)
	}
	if err := NewTable(io.Discard).Flush(); err != nil {
		t.Error(err)
	}
}
