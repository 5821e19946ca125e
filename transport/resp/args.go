package resp

import (
	"fmt"
	"math"
	"strconv"
	"time"

	"github.com/drossel-dev/drossel/bucket/cell"
	"github.com/drossel-dev/drossel/bucket/policy"
)

// args reads the arguments of a command one after the other, and keeps the first error. After an error it returns numbers that are in range.
type args struct {
	rest [][]byte
	key  []byte // that the operation is about
	err  error
}

func (a *args) fail(err error) {
	if a.err == nil {
		a.err = err
	}
}

func (a *args) failf(format string, of ...any) { a.fail(fmt.Errorf(format, of...)) }

func (a *args) unknownWord(word, known string) {
	a.failf("unknown subcommand or option '%s': Drossel knows %s", printable([]byte(word)), known)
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

// word reads a subcommand or an option, in capitals.
func (a *args) word() string { return string(capitalize(a.next())) }

// flag returns flags if the next argument is a text.
func (a *args) flag(text string, flags cell.Flags) cell.Flags {
	if string(a.next()) == text {
		return flags
	}
	return 0
}

func (a *args) intIn(least, most int64) int64 {
	text := a.next()
	n, err := strconv.ParseInt(string(text), 10, 64)
	if err != nil || n < least || n > most {
		a.failf("'%s' is not an integer from %d to %d", printable(text), least, most)
		return least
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
		a.failf("a rate or a time is %v, want more than 0", n)
		return 1
	}
	return n
}

// limit reads a limit. Scripts only compare with it, so it may be any number, such as Infinity.
func (a *args) limit() int64 { return int64(min(max(a.number(), 0), float64(cell.NoLimit))) }

// life reads a time above zero.
func (a *args) life(unit time.Duration) time.Duration { return max(duration(a.positive(), unit), 1) }

// duration returns so many units, cut to what a cell can have.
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

// capitalize changes the ASCII letters of a word in place.
func capitalize(word []byte) []byte {
	for i, c := range word {
		if 'a' <= c && c <= 'z' {
			word[i] -= 'a' - 'A'
		}
	}
	return word
}

// printable returns the beginning of a client's text, for an error.
func printable(text []byte) string {
	quoted := strconv.QuoteToASCII(string(text[:min(len(text), 64)]))
	return quoted[1 : len(quoted)-1]
}
