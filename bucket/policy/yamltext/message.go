package yamltext

import (
	"slices"
	"strconv"

	"github.com/agnivade/levenshtein"
)

// Quote quotes untrusted text for a message, and truncates it if it is long.
func Quote(text string) string {
	const maxBytes = 64
	if len(text) > maxBytes {
		return strconv.Quote(text[:maxBytes]) + "..."
	}
	return strconv.Quote(text)
}

// Suggestions returns up to three known names that a mistyped name may stand for, closest first.
// The work is bounded, because a client can send wrong names as fast as correct ones.
func Suggestions(name string, known []string) []string {
	const (
		maxEdits       = 2 // a transposition counts as two
		maxNameBytes   = 128
		maxSuggestions = 3
		maxCandidates  = 200 // known names of similar length that are compared
	)
	if len(name) > maxNameBytes {
		return nil
	}
	var byEdits [maxEdits + 1][]string
	left := maxCandidates
	for _, k := range known {
		if max(len(k)-len(name), len(name)-len(k)) > maxEdits {
			continue
		}
		left--
		if left < 0 {
			break
		}
		if d := levenshtein.ComputeDistance(name, k); d <= maxEdits && d < min(len(k), len(name)) {
			byEdits[d] = append(byEdits[d], k)
		}
	}
	all := slices.Concat(byEdits[:]...)
	return all[:min(len(all), maxSuggestions)]
}

// Suggestion returns the first of the Suggestions, or "".
func Suggestion(name string, known []string) string {
	if all := Suggestions(name, known); len(all) > 0 {
		return all[0]
	}
	return ""
}
