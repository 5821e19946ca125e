package overview

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
	"unicode"
	"unicode/utf8"
)

func counted(n int, one, many string) string {
	if n == 1 {
		return "1 " + one
	}
	return fmt.Sprint(n, " ", many)
}

func sentences(all ...string) string { return strings.TrimSpace(strings.Join(all, " ")) }

func names(nodes []Node) string {
	switch len(nodes) {
	case 1:
		return nodes[0].Name
	case 2:
		return nodes[0].Name + " and " + nodes[1].Name
	}
	return fmt.Sprintf("%s and %d more nodes", nodes[0].Name, len(nodes)-1)
}

var plainWord = regexp.MustCompile(`^[\w./:@+-]+$`)

// Command returns a command to paste into a POSIX shell: its beginning as it is, and then arguments, none of which is taken for a flag. It is "" if
// an argument has a character that is not safe to paste.
func Command(beginning string, arguments ...string) string {
	if slices.ContainsFunc(arguments, func(a string) bool { return strings.HasPrefix(a, "-") }) {
		beginning += " --"
	}
	for _, a := range arguments {
		switch {
		case strings.ContainsFunc(a, func(r rune) bool {
			return !unicode.IsPrint(r) || r == utf8.RuneError || strings.ContainsRune(`'\‘’‚‛`, r)
		}):
			return "" // shells do not agree on quotes and backslashes within quotes
		case !plainWord.MatchString(a):
			a = "'" + a + "'"
		}
		beginning += " " + a
	}
	return beginning
}
