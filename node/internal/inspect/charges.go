package inspect

import (
	"cmp"

	"github.com/drossel-dev/drossel/bucket/policy"
	"github.com/drossel-dev/drossel/node/internal/engine/observe/activity"
	"github.com/drossel-dev/drossel/node/internal/engine/readings"
	"github.com/drossel-dev/drossel/node/internal/engine/rules"
	"github.com/drossel-dev/drossel/node/overview"
)

// sumLimits returns an entry for each limit of set that consumes tokens.
func sumLimits(set *rules.Set, lines []activity.Line) (all []overview.LimitActivity) {
	sums := make(map[string]activity.Line)
	for _, l := range lines {
		if sum := sums[l.Policy]; !l.Inline {
			sum.Add(&l)
			sums[l.Policy] = sum
		}
	}
	for _, l := range set.Limits() {
		if l.InFlight || l.Learned {
			continue
		}
		unit := cmp.Or(l.Unit, policy.Requests)
		counts := sums[l.Policy.Name].ByLimit[l.Name]
		if unit == policy.Requests && !l.Shadow {
			counts.Charged += sums[l.Policy.Name].UnitCosts
		}
		all = append(all, overview.LimitActivity{
			Policy: l.Policy.Name, Limit: l.Name, Unit: unit, Denied: counts.Denied, TooLarge: counts.TooLarge,
			Charged: readings.Decimal(counts.Charged, unit == policy.Price && l.Policy.PricedUnits() != nil),
		})
	}
	return all
}

func sumModels(lines []*activity.ModelLine) (all []overview.ModelActivity) {
	for _, l := range activity.SumModels(lines) {
		all = append(all, overview.ModelActivity{
			Model: l.Model, Entry: l.Entry, Calls: l.Calls, InputTokens: l.Input, CachedTokens: l.Cached,
			OutputTokens: l.Output, Price: readings.Decimal(l.Price, true), Guessed: l.Guessed, NoCachePrice: l.NoCachePrice,
		})
	}
	return all
}
