package policy

import (
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/agnivade/levenshtein"
)

// nearest returns up to three known names that are similar to a mistyped name, quoted, closest
// first. The work is bounded, because a client can send wrong names as fast as correct ones.
func nearest(name string, known []string) []string {
	const (
		maxEdits      = 2 // a transposition counts as two
		maxResults    = 3
		maxCandidates = 200 // known names of similar length that are compared
	)
	if len(name) > MaxNameBytes {
		return nil
	}
	var near [maxEdits + 1][]string
	left := maxCandidates
	for _, k := range known {
		if max(len(k)-len(name), len(name)-len(k)) > maxEdits {
			continue
		}
		if left--; left < 0 {
			break
		}
		if d := levenshtein.ComputeDistance(name, k); d <= maxEdits && d < min(len(k), len(name)) {
			near[d] = append(near[d], strconv.Quote(k))
		}
	}
	all := slices.Concat(near[:]...)
	return all[:min(len(all), maxResults)]
}

// listed quotes and joins the first ten names, and counts the rest.
func listed(names []string) string {
	const maxNames = 10
	quotedNames := make([]string, 0, maxNames)
	for _, n := range names[:min(len(names), maxNames)] {
		quotedNames = append(quotedNames, strconv.Quote(n))
	}
	text := strings.Join(quotedNames, ", ")
	if more := len(names) - maxNames; more > 0 {
		text += fmt.Sprintf(" and %d more", more)
	}
	return text
}
