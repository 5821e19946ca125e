package survey

import "testing"

func TestReadable(t *testing.T) {
	for text, want := range map[string]string{
		`acme`:                `acme`,
		`"Joe \"Q\" Inc"|ann`: `Joe "Q" Inc|ann`,
		`"a|\"b"`:             `"a|\"b"`,
		`"a\"\n"`:             `"a\"\n"`,
		`""|ann`:              `""|ann`,
	} {
		if got := Readable(text); got != want {
			t.Errorf("%s: got %s, want %s", text, got, want)
		}
	}
}
