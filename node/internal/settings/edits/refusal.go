package edits

import (
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/drossel-dev/drossel/bucket/policy"
	"github.com/drossel-dev/drossel/node/review"
)

// Refusal returns the error for an edit that has the losses. It wraps policy.ErrLoss. doubt is why they could
// not be ruled out, or nil if they are certain.
func Refusal(losses []review.Loss, after *policy.Set, doubt error) error {
	var names []string
	for _, l := range losses[:min(len(losses), maxLines)] {
		if l.Discard() != "" && !slices.Contains(names, l.Discard()) {
			names = append(names, l.Discard())
		}
	}
	remedy := "To give that state up instead, write at the top level: "
	if slices.ContainsFunc(names, after.Discards) {
		remedy = "An entry of discard accepts only the edit that adds it. To give that state up, first apply the " +
			"former policies without discard, and then this edit with: "
	}
	for i, name := range names {
		if strings.ContainsAny(name, "{}[],:#&*!|>%@ ") {
			names[i] = strconv.Quote(name)
		}
	}
	lines := Lines(losses)
	if len(names) > 0 {
		lines = append(lines, remedy+"discard: ["+strings.Join(names, ", ")+"]")
	}
	if doubt != nil {
		lines = append(lines, fmt.Sprintf("Perhaps no key has that state, but the search is incomplete: %v", doubt))
	}
	return fmt.Errorf("%w:\n%s", policy.ErrLoss, strings.Join(lines, "\n"))
}
