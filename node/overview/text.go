package overview

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
	"unicode"
	"unicode/utf8"
)

// plural returns n followed by the matching form of a phrase.
func plural(n int, singular, pluralForm string) string {
	if n == 1 {
		return "1 " + singular
	}
	return fmt.Sprint(n, " ", pluralForm)
}

func joinSentences(parts ...string) string { return strings.TrimSpace(strings.Join(parts, " ")) }

// limitPhrase is LimitName for the middle of a sentence.
func limitPhrase(policy, limit string) string {
	if name := LimitName(policy, limit); name != policy+":"+limit {
		return name
	}
	return "the " + limit + " limit of " + policy
}

// limitSubject turns the result of LimitName into the start of a sentence.
func limitSubject(policy, name string) string {
	if limit, ok := strings.CutPrefix(name, policy+":"); ok {
		return "The " + limit + " limit of " + policy
	}
	return name
}

func nodeNames(nodes []Node) string {
	switch len(nodes) {
	case 1:
		return nodes[0].Name
	case 2:
		return nodes[0].Name + " and " + nodes[1].Name
	}
	return fmt.Sprintf("%s and %d more nodes", nodes[0].Name, len(nodes)-1)
}

var plainWord = regexp.MustCompile(`^[\w./:@+-]+$`)

// Command returns a command line that is safe to paste into a POSIX shell. command is used
// verbatim. args are quoted if necessary, and preceded by "--" if one could be mistaken for a flag.
// The result is "" if an argument contains a character that is not safe to paste.
func Command(command string, args ...string) string {
	if slices.ContainsFunc(args, func(a string) bool { return strings.HasPrefix(a, "-") }) {
		command += " --"
	}
	for _, a := range args {
		switch {
		case strings.ContainsFunc(a, func(r rune) bool {
			return !unicode.IsPrint(r) || r == utf8.RuneError || strings.ContainsRune(`'\‘’‚‛`, r)
		}):
			return "" // shells disagree on quotes and backslashes inside quotes
		case !plainWord.MatchString(a):
			a = "'" + a + "'"
		}
		command += " " + a
	}
	return command
}
