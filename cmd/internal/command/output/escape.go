package output

import (
	"fmt"
	"io"
	"strings"
	"unicode"
	"unicode/utf16"
)

// An EscapeWriter escapes control characters. Clients choose keys and nodes quote them, so the
// output may contain any character, including terminal escape sequences. It uses JSON's syntax,
// such as \u001b, so JSON output stays valid.
type EscapeWriter struct{ io.Writer }

// Write implements io.Writer.
func (v EscapeWriter) Write(b []byte) (int, error) {
	if _, err := io.WriteString(v.Writer, escaped(string(b))); err != nil {
		return 0, err
	}
	return len(b), nil
}

func escaped(text string) string {
	isControl := func(r rune) bool { return !unicode.IsGraphic(r) && r != '\n' && r != '\t' }
	if !strings.ContainsFunc(text, isControl) {
		return text
	}
	var b strings.Builder
	for _, r := range text {
		switch {
		case !isControl(r):
			b.WriteRune(r)
		case r > 0xffff:
			first, second := utf16.EncodeRune(r)
			fmt.Fprintf(&b, `\u%04x\u%04x`, first, second)
		default:
			fmt.Fprintf(&b, `\u%04x`, r)
		}
	}
	return b.String()
}
