package unusual

import (
	"cmp"
	"errors"
	"maps"
	"math/big"
	"slices"
	"strings"
	"time"

	"github.com/drossel-dev/drossel/bucket/policy"
	"github.com/drossel-dev/drossel/node/internal/history/totals"
	"github.com/drossel-dev/drossel/node/overview"
)

const (
	// BaselineDays is the number of earlier days that a day is compared with.
	BaselineDays = 14
	// factor is how many times a busy day's usage is still usual.
	factor = 5
	// With usage on fewer than minDays of those days, older ones are added. A customer without any is new.
	minDays = 3
	// nearDays of the older history are read first, which is enough for most customers.
	nearDays = 60
	// From robustDays days of usage, the busiest is ignored, so that one spike does not hide the next.
	robustDays = 7
	// Up to maxLookups customers are looked up one by one, instead of scanning a whole day.
	maxLookups = 20
)

// A Source returns the usage in a range of days, by day and subject. until is exclusive. An empty
// subject selects all.
type Source func(from, until time.Time, subject string) (totals.Sums, error)

// ErrOutOfTime is returned by the Source of older history to end the search early.
var ErrOutOfTime = errors.New("time ran out before the smallest of the new and idle customers were compared")

// floorOf returns the daily amount, in billionths, below which a customer is too small to be reported.
func floorOf(unit string) *big.Int {
	const one = 1_000_000_000
	switch {
	case unit == policy.Price:
		return big.NewInt(5 * one)
	case strings.HasSuffix(unit, "tokens"), strings.HasSuffix(unit, "bytes"):
		return big.NewInt(1_000_000 * one)
	}
	return big.NewInt(1000 * one)
}

// A candidate is a customer whose usage may yet turn out to be unusual.
type candidate struct {
	usage totals.Amounts
	peaks map[string][2]*big.Int // the two busiest days so far, in each unit that still stands out
	days  int                    // with any usage
	isOld bool                   // has usage before the last BaselineDays
	size  int64                  // the usage, in multiples of its floor
}

// newCandidate returns nil for a tiny customer. Usage that has a price is judged by that alone.
func newCandidate(usage totals.Amounts) *candidate {
	c := &candidate{usage: usage, peaks: make(map[string][2]*big.Int)}
	isPriced := usage[policy.Price] != nil && usage[policy.Price].Sign() > 0
	for unit, amount := range usage {
		if (unit == policy.Price || !isPriced) && amount.Cmp(floorOf(unit)) >= 0 {
			c.peaks[unit] = [2]*big.Int{new(big.Int), new(big.Int)}
			c.size = max(c.size, new(big.Int).Quo(amount, floorOf(unit)).Int64())
		}
	}
	if len(c.peaks) == 0 {
		return nil
	}
	return c
}

func (c *candidate) exceeds(unit string, usual *big.Int) bool {
	return c.usage[unit].Cmp(new(big.Int).Mul(usual, big.NewInt(factor))) > 0
}

// compare adds one earlier day.
func (c *candidate) compare(earlier totals.Amounts) {
	c.days++
	for unit, peaks := range c.peaks {
		switch amount := earlier[unit]; {
		case amount == nil:
		case amount.Cmp(peaks[0]) > 0:
			c.peaks[unit] = [2]*big.Int{amount, peaks[0]}
		case amount.Cmp(peaks[1]) > 0:
			c.peaks[unit] = [2]*big.Int{peaks[0], amount}
		}
		if !c.exceeds(unit, c.peaks[unit][1]) {
			delete(c.peaks, unit)
		}
	}
}

// compareOlder adds the customer's latest active days before until, if there are too few after it.
func (c *candidate) compareOlder(read Source, until time.Time, subject string) error {
	for _, from := range []time.Time{until.AddDate(0, 0, -nearDays), {}} {
		if c.days >= minDays || len(c.peaks) == 0 {
			break
		}
		sums, err := read(from, until, subject)
		if err != nil {
			return err
		}
		latest := slices.SortedFunc(maps.Keys(sums), func(a, b totals.Group) int { return cmp.Compare(b.Day, a.Day) })
		for _, g := range latest[:min(len(latest), BaselineDays-c.days)] {
			c.compare(sums[g])
			c.isOld = true
		}
		until = from
	}
	return nil
}

// usual returns a busy day's amount in the units that stand out. A unit without earlier usage does not,
// or adding prices to a policy would report everybody.
func (c *candidate) usual() totals.Amounts {
	usual := make(totals.Amounts)
	for unit, peaks := range c.peaks {
		busy := peaks[0]
		if c.days >= robustDays {
			busy = peaks[1]
		}
		if (c.days >= minDays || c.isOld) && busy.Sign() > 0 && c.exceeds(unit, busy) {
			usual[unit] = busy
		}
	}
	return usual
}

// Find returns the customers whose usage on a day is unusual, largest first. An empty subject selects all.
// Two ordinary days rule a customer out, so it rarely scans more than a few days.
//
// older reads what precedes the last BaselineDays. If it runs out of time, Find returns both rows and ErrOutOfTime.
func Find(read, older Source, day time.Time, subject string) (rows []overview.HistoryRow, err error) {
	sums, err := read(day, day.AddDate(0, 0, 1), subject)
	if err != nil {
		return nil, err
	}
	candidates := make(map[string]*candidate)
	for g, usage := range sums {
		if c := newCandidate(usage); c != nil && g.Subject != "" {
			candidates[g.Subject] = c
		}
	}
	compare := func(from, until time.Time, subject string) error {
		sums, err := read(from, until, subject)
		for g, usage := range sums {
			if c := candidates[g.Subject]; c != nil {
				c.compare(usage)
			}
		}
		return err
	}
	first := day.AddDate(0, 0, -BaselineDays)
	until := day
	for ; len(candidates) > maxLookups && until.After(first); until = until.AddDate(0, 0, -1) {
		if err := compare(until.AddDate(0, 0, -1), until, ""); err != nil {
			return nil, err
		}
		maps.DeleteFunc(candidates, func(_ string, c *candidate) bool { return len(c.peaks) == 0 })
	}
	largestFirst := func(a, b string) int {
		return cmp.Or(cmp.Compare(candidates[b].size, candidates[a].size), cmp.Compare(a, b))
	}
	var incomplete error
	for _, name := range slices.SortedFunc(maps.Keys(candidates), largestFirst) {
		if until.After(first) {
			if err := compare(first, until, name); err != nil {
				return nil, err
			}
		}
		c := candidates[name]
		if err := c.compareOlder(older, first, name); errors.Is(err, ErrOutOfTime) {
			incomplete = err
		} else if err != nil {
			return nil, err
		}
		if usual := c.usual(); len(usual) > 0 {
			rows = append(rows, overview.HistoryRow{
				Day: totals.Day(day), Subject: name, Usage: c.usage.Decimals(), Usual: usual.Decimals(),
			})
		}
	}
	return rows, incomplete
}
