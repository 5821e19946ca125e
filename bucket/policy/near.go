package policy

import (
	"fmt"
	"strconv"
	"strings"

	"github.com/drossel-dev/drossel/bucket/policy/yamltext"
)

// nearest returns the known names that a mistyped name may stand for, quoted, closest first.
func nearest(name string, known []string) (all []string) {
	for _, suggestion := range yamltext.Suggestions(name, known) {
		all = append(all, strconv.Quote(suggestion))
	}
	return all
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
