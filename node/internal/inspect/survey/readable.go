package survey

import (
	"regexp"
	"strconv"
	"strings"
)

var quotedPart = regexp.MustCompile(`"(?:[^"\\]|\\.)*"`)

// Readable returns the text of a key for people. Policy.KeyText escapes a part that contains quotation marks;
// Readable keeps that only if the part also contains a separator or an invisible character.
func Readable(keyText string) string {
	needsEscape := func(r rune) bool { return r == '|' || r == '\uFFFD' || !strconv.IsPrint(r) }
	return quotedPart.ReplaceAllStringFunc(keyText, func(quoted string) string {
		part, err := strconv.Unquote(quoted)
		if err != nil || !strings.Contains(part, `"`) || strings.ContainsFunc(part, needsEscape) {
			return quoted
		}
		return part
	})
}
