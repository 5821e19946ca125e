package resp

import (
	"fmt"
	"math"
	"strconv"
	"time"

	"github.com/drossel-dev/drossel/bucket/cell"
	"github.com/drossel-dev/drossel/bucket/policy"
)

// args parses a command's arguments in order, and records the first error. After an error its
// methods return harmless in-range values, so callers need to check err only once.
type args struct {
	rest [][]byte
	key  []byte // the key that the operation applies to
	err  error
}

func (a *args) fail(err error) {
	if a.err == nil {
		a.err = err
	}
}

func (a *args) failf(format string, values ...any) { a.fail(fmt.Errorf(format, values...)) }

func (a *args) unknownKeyword(word, known string) {
	a.failf("unknown subcommand or option '%s': Drossel supports %s", printable([]byte(word)), known)
}

func (a *args) more() bool { return len(a.rest) > 0 && a.err == nil }

func (a *args) next() (arg []byte) {
	if len(a.rest) == 0 {
		a.failf("too few arguments")
		return nil
	}
	arg, a.rest = a.rest[0], a.rest[1:]
	return arg
}

// keyword reads a subcommand or option, and converts it to upper case.
func (a *args) keyword() string { return string(toUpper(a.next())) }

// flag reads an argument, and returns flags if it equals text.
func (a *args) flag(text string, flags cell.Flags) cell.Flags {
	if string(a.next()) == text {
		return flags
	}
	return 0
}

func (a *args) intIn(lo, hi int64) int64 {
	text := a.next()
	n, err := strconv.ParseInt(string(text), 10, 64)
	if err != nil || n < lo || n > hi {
		a.failf("'%s' is not an integer from %d to %d", printable(text), lo, hi)
		return lo
	}
	return n
}

func (a *args) amount() int64 { return a.intIn(-cell.MaxValue, cell.MaxValue) }

func (a *args) number() float64 {
	text := a.next()
	n, err := strconv.ParseFloat(string(text), 64)
	if err != nil || math.IsNaN(n) {
		a.failf("'%s' is not a number", printable(text))
		return 1
	}
	return n
}

func (a *args) positive() float64 {
	n := a.number()
	if n <= 0 {
		a.failf("rate or duration is %v, want a positive number", n)
		return 1
	}
	return n
}

// limit reads a limit. Scripts only compare with it, so any number is valid, including Infinity.
func (a *args) limit() int64 { return int64(min(max(a.number(), 0), float64(cell.NoLimit))) }

// lifetime reads a positive duration in the given unit.
func (a *args) lifetime(unit time.Duration) time.Duration {
	return max(duration(a.positive(), unit), 1)
}

// duration returns n units, clamped to the range of a counter's lifetime.
func duration(n float64, unit time.Duration) time.Duration {
	return time.Duration(math.Round(min(max(n*float64(unit), 0), float64(cell.MaxLife))))
}

func (a *args) checkKeys(keys [][]byte) {
	for _, key := range keys {
		if len(key) > policy.MaxKeyBytes {
			a.failf("a key has %d bytes, want at most %d: send a hash of it", len(key), policy.MaxKeyBytes)
		}
	}
}

// toUpper converts the ASCII letters of word to upper case, in place.
func toUpper(word []byte) []byte {
	for i, c := range word {
		if 'a' <= c && c <= 'z' {
			word[i] -= 'a' - 'A'
		}
	}
	return word
}

// printable truncates and escapes client input for use in an error message.
func printable(text []byte) string {
	quoted := strconv.QuoteToASCII(string(text[:min(len(text), 64)]))
	return quoted[1 : len(quoted)-1]
}
