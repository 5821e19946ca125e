package machine

import (
	"flag"
	"os"
	"testing"
)

// modeVariable selects how thorough the tests are. It is unset in a plain go test, and test/run
// sets it to "full" or "all". The go command keeps the cached results of each value apart.
const modeVariable = "DROSSEL_TEST_MODE"

// Full reports whether long tests run, as in test/run --full and --all.
func Full() bool { return os.Getenv(modeVariable) == "full" || All() }

// All reports whether the tests run that take too long for every change, as in test/run --all.
func All() bool { return os.Getenv(modeVariable) == "all" }

// Few returns the number of runs or seeds for a test: full if [Full], and short otherwise.
func Few(short, full int) int {
	if Full() {
		return full
	}
	return short
}

// Some is like [Few], but a full run with the race detector, which is several times slower, gets
// race.
func Some(t testing.TB, short, race, full int) int {
	t.Helper()
	if Race {
		return Few(short, race)
	}
	return Few(short, full)
}

// Seeds is like [Few], for a test whose seeds take seconds each. Only test/run --all runs all of
// them, and the race detector never more than short.
func Seeds(short, full, all int) int {
	switch {
	case Race:
		return short
	case All():
		return all
	}
	return Few(short, full)
}

// SkipRace skips a test that takes too long with the race detector, or that counts allocations.
func SkipRace(t testing.TB) {
	t.Helper()
	if Race {
		t.Skip("runs without the race detector")
	}
}

// Brief reports whether tests run only one case of each kind, as in a plain go test. They run their
// other cases too if [Full], with the race detector, with coverage, or if -run selects them.
func Brief() bool { return !Full() && !Race && testing.CoverMode() == "" && !selected() }

// Trim returns the number of cases for a test: brief if [Brief], and n otherwise.
func Trim(brief, n int) int {
	if Brief() {
		return brief
	}
	return n
}

// Sweep skips a test if [Brief]. Unlike a [Heavy] test, it runs with the race detector in
// test/run --full.
func Sweep(t testing.TB) {
	t.Helper()
	if Brief() {
		t.Skip("a sweep: name it with -run, or use test/run --full")
	}
}

// Heavy skips a long test, unless [Full] or -run selects it.
func Heavy(t testing.TB) {
	t.Helper()
	if !Full() && !selected() {
		t.Skip("a long test: name it with -run, or use test/run --full")
	}
}

// Exhaustive skips a very long test, unless [All] or -run selects it.
func Exhaustive(t testing.TB) {
	t.Helper()
	if !All() && !selected() {
		t.Skip("a very long test: name it with -run, or use test/run --all")
	}
}

// selected reports whether the running tests were chosen with -run.
func selected() bool { return flag.Lookup("test.run").Value.String() != "" }
