package llm

import (
	"cmp"
	"log/slog"
	"slices"

	"github.com/drossel-dev/drossel/bucket/policy"
)

// A tokenClass is a set of the kinds of tokens that a call uses.
type tokenClass uint8

const (
	uncachedClass tokenClass = 1 << iota // input, including what is written to the provider's cache
	cachedClass                          // input that is read from that cache
	outputClass

	inputClass = uncachedClass | cachedClass
	totalClass = inputClass | outputClass
)

// standardUnits are charged in addition to the units of Options, if the policies have them.
var standardUnits = map[string]tokenClass{
	TotalTokens: totalClass, UncachedInputTokens: uncachedClass,
	"tokens": totalClass, "prompt_tokens": inputClass, "completion_tokens": outputClass,
}

// of returns the tokens of u that are in the class.
func (k tokenClass) of(u *Usage) (n int64) {
	if k&uncachedClass != 0 {
		n += u.Input - u.CachedInput
	}
	if k&cachedClass != 0 {
		n += u.CachedInput
	}
	if k&outputClass != 0 {
		n += u.Output
	}
	return clampTokens(n)
}

// classOf returns the tokens that a unit counts, or 0 if calls do not report the unit.
func (o *Options) classOf(unit string) (k tokenClass) {
	if unit == o.inputUnit() {
		k |= uncachedClass
	}
	if unit == cmp.Or(o.CachedUnit, o.inputUnit()) {
		k |= cachedClass
	}
	if unit == o.outputUnit() {
		k |= outputClass
	}
	if k == 0 {
		return standardUnits[unit]
	}
	return k
}

// A countedUnit is a unit of a reservation that calls report.
type countedUnit struct {
	name  string
	class tokenClass
}

// findUnits sets c.units from the reservation, and warns of limits in units that calls do not report.
func (c *call) findUnits() {
	c.units = make([]countedUnit, 0, len(c.reserved))
	for unit, reserved := range c.reserved {
		if class := c.opt.classOf(unit); class != 0 {
			c.units = append(c.units, countedUnit{unit, class})
		} else if reserved > 0 && unit != policy.Requests {
			c.warnOfUnit(unit, reserved)
		}
	}
}

func (c *call) warnOfUnit(unit string, reserved int64) {
	if _, warned := c.meter.warnedUnits.LoadOrStore(unit, true); warned {
		return
	}
	known := slices.Compact([]string{c.opt.inputUnit(), c.opt.outputUnit(), TotalTokens, UncachedInputTokens})
	cmp.Or(c.opt.Logger, slog.Default()).Warn(
		"a limit counts a unit that models do not report, so each call is charged a flat amount; "+
			"use a known unit, or add prices to the policy file to limit the unit price",
		"unit", unit, "amount", reserved, "known", known)
}

// amounts converts u to the units of Options and those of the reservation.
func (c *call) amounts(u Usage) map[string]int64 {
	used := c.opt.units(u)
	for _, unit := range c.units {
		used[unit.name] = unit.class.of(&u)
	}
	return used
}
