package review

import (
	"slices"
	"strings"

	"github.com/agnivade/levenshtein"
)

// isMisspelling reports whether name is almost certainly a misspelling of known: the two differ
// only in case or separators, or by a typo in one word. Names that differ in a digit, such as key1
// and key2, are distinct.
func isMisspelling(name, known string) bool {
	if name == known {
		return false
	}
	if folded(name) == folded(known) {
		return true
	}
	nameWords, knownWords := words(name), words(known)
	if len(nameWords) != len(knownWords) {
		return false
	}
	differ := 0
	for i := range nameWords {
		if nameWords[i] != knownWords[i] {
			differ++
			if !isTypo(nameWords[i], knownWords[i]) {
				return false
			}
		}
	}
	return differ == 1
}

func isSeparator(c rune) bool { return strings.ContainsRune("_-. ", c) }

func folded(name string) string {
	return strings.Map(func(c rune) rune {
		if isSeparator(c) {
			return -1
		}
		return c
	}, strings.ToLower(name))
}

func words(name string) []string { return strings.FieldsFunc(strings.ToLower(name), isSeparator) }

// isTypo reports whether word is known with a letter added, dropped or transposed. A changed letter
// counts only from five letters on ("port" is not a typo of "host"), and two edits from eight.
// Words that contain anything but letters never match.
func isTypo(word, known string) bool {
	const minLen, short, long = 3, 5, 8
	if min(len(word), len(known)) < minLen || !isLetters(word) || !isLetters(known) ||
		isRealWord(word) || isRealWord(known) {
		return false
	}
	switch levenshtein.ComputeDistance(word, known) {
	case 1:
		return len(word) != len(known) && len(known) > minLen || len(known) >= short
	case 2:
		return len(known) >= long || isTransposition(word, known)
	}
	return false
}

func isLetters(word string) bool {
	return !strings.ContainsFunc(word, func(c rune) bool { return c < 'a' || c > 'z' })
}

// isRealWord reports whether word is an English word that must not be taken for a typo of "model",
// "route" or "present".
func isRealWord(word string) bool {
	return slices.Contains([]string{"mode", "router", "resent", "presents"}, word)
}

// isTransposition reports whether a and b, which must differ, differ only by two swapped adjacent
// letters.
func isTransposition(a, b string) bool {
	if len(a) != len(b) {
		return false
	}
	at := 0
	for a[at] == b[at] {
		at++
	}
	return at+1 < len(a) && a[at] == b[at+1] && a[at+1] == b[at] && a[at+2:] == b[at+2:]
}

// correction returns the first known name of which name is a misspelling, or "".
func correction(name string, known []string) string {
	if slices.Contains(known, name) {
		return ""
	}
	if i := slices.IndexFunc(known, func(k string) bool { return isMisspelling(name, k) }); i >= 0 {
		return known[i]
	}
	return ""
}
