package history

import (
	"math/big"
	"strings"

	"github.com/drossel-dev/drossel/node/internal/history/totals"
)

// mergeModels merges the rows of models whose names differ only in case, as limits and prices do. Such a
// model is shown in lower case. One with a single spelling keeps it.
func mergeModels(s totals.Sums) totals.Sums {
	names := make(map[string]string) // by their lower case
	for g := range s {
		lower := strings.ToLower(g.Model)
		if name, seen := names[lower]; !seen {
			names[lower] = g.Model
		} else if name != g.Model {
			names[lower] = lower
		}
	}
	merged := make(totals.Sums, len(s))
	for g, amounts := range s {
		g.Model = names[strings.ToLower(g.Model)]
		into := merged.Of(g)
		for unit, amount := range amounts {
			if into[unit] == nil {
				into[unit] = new(big.Int)
			}
			into[unit].Add(into[unit], amount)
		}
	}
	return merged
}
