package totals

import (
	"fmt"
	"math/big"
	"strconv"
	"strings"
)

const fractionZeros = "000000000"

// Amounts are exact sums by unit, in billionths.
type Amounts map[string]*big.Int

// Add adds a decimal with at most nine places.
func (a Amounts) Add(unit, decimal string) error {
	whole, fraction, _ := strings.Cut(decimal, ".")
	if whole == "" || len(fraction) > len(fractionZeros) {
		return fmt.Errorf("invalid amount %q", decimal)
	}
	digits := whole + fraction + fractionZeros[len(fraction):]
	sum := a[unit]
	if sum == nil {
		sum = new(big.Int)
		a[unit] = sum
	}
	if small, err := strconv.ParseInt(digits, 10, 64); err == nil {
		sum.Add(sum, big.NewInt(small))
	} else if large, ok := new(big.Int).SetString(digits, 10); ok {
		sum.Add(sum, large)
	} else {
		return fmt.Errorf("invalid amount %q", decimal)
	}
	return nil
}

// Decimals returns the sums without trailing zeros.
func (a Amounts) Decimals() map[string]string {
	all := make(map[string]string, len(a))
	for unit, sum := range a {
		all[unit] = decimal(sum)
	}
	return all
}

func decimal(billionths *big.Int) string {
	digits, negative := strings.CutPrefix(billionths.String(), "-")
	digits = fractionZeros[min(len(digits)-1, len(fractionZeros)):] + digits
	point := len(digits) - len(fractionZeros)
	text := strings.TrimSuffix(digits[:point]+"."+strings.TrimRight(digits[point:], "0"), ".")
	if negative {
		return "-" + text
	}
	return text
}

// A Group identifies a row of a report. Fields that the report does not group by are empty.
type Group struct{ Day, Subject, Model string }

// Sums are the rows of a report.
type Sums map[Group]Amounts

// Of returns the amounts of g, which it creates if necessary.
func (s Sums) Of(g Group) Amounts {
	a := s[g]
	if a == nil {
		a = make(Amounts)
		s[g] = a
	}
	return a
}
