package weblog

import (
	"fmt"
	"strconv"
	"strings"
	"unicode"
)

// fieldValue returns the unescaped value of a field, or "" for "-".
func fieldValue(field string) string {
	if field == "-" {
		return ""
	}
	if strings.IndexByte(field, '\\') < 0 {
		return field
	}
	return unescape(field)
}

// controls maps the characters that Apache writes after a backslash to their values.
var controls = strings.NewReplacer("b", "\b", "f", "\f", "n", "\n", "r", "\r", "t", "\t", "v", "\v", `"`, `"`, `\`, `\`)

// unescape decodes the backslash escapes of Apache and nginx: those in controls, and \xhh for any
// byte. Other backslashes are kept.
func unescape(s string) string {
	var b strings.Builder
	b.Grow(len(s))
	for {
		before, after, found := strings.Cut(s, `\`)
		b.WriteString(before)
		switch {
		case !found:
			return b.String()
		case len(after) >= 3 && after[0] == 'x':
			if c, err := strconv.ParseUint(after[1:3], 16, 8); err == nil {
				b.WriteByte(byte(c))
				s = after[3:]
				continue
			}
		case after != "":
			if c := controls.Replace(after[:1]); c != after[:1] || c == `"` || c == `\` {
				b.WriteString(c)
				s = after[1:]
				continue
			}
		}
		b.WriteByte('\\')
		s = after
	}
}

// Printable makes s safe to show on a terminal. It replaces unprintable characters with question
// marks and truncates the result to limit characters, ending it with "..." if it was cut. The
// minimum limit is 3.
func Printable(s string, limit int) string {
	limit = max(limit, 3)
	var b strings.Builder
	n, cut := 0, 0 // characters written, and the byte offset at which "..." would go
	for _, r := range s {
		if n == limit {
			return b.String()[:cut] + "..."
		}
		if r == unicode.ReplacementChar || !unicode.IsPrint(r) {
			r = '?'
		}
		b.WriteRune(r)
		n++
		if n == limit-3 {
			cut = b.Len()
		}
	}
	return b.String()
}

// Place formats a position in a log: "line 7", or "line 7 of access.log" if file is not "".
func Place(file string, line int) string {
	if file == "" {
		return fmt.Sprintf("line %d", line)
	}
	return fmt.Sprintf("line %d of %s", line, file)
}
