package machine

import (
	"os"
	"strings"
	"testing"
)

// Few returns the number of runs or seeds for a test: short with -short, as in test/run, and all
// otherwise.
func Few(short, all int) int {
	if testing.Short() {
		return short
	}
	return all
}

// Some is like Few, but returns race under the race detector, which makes each run several times
// slower.
func Some(t testing.TB, short, race, all int) int {
	t.Helper()
	if Race && race != all && !testing.Short() {
		rerunWithoutRace(t)
		all = race
	}
	return Few(short, all)
}

// SkipRace skips a test that takes too long with the race detector.
func SkipRace(t testing.TB) {
	t.Helper()
	if Race {
		rerunWithoutRace(t)
		t.Skip("run without the race detector")
	}
}

// Heavy marks a test that mostly computes. Only test/run --all runs it with the race detector.
func Heavy(t testing.TB) {
	t.Helper()
	if testing.Short() || os.Getenv("DROSSEL_TEST_HEAVY") == "unraced" {
		SkipRace(t)
	}
}

// rerunWithoutRace records in the file DROSSEL_TEST_AGAIN that a test was skipped or shortened
// because of the race detector. test/run runs such tests again without it.
func rerunWithoutRace(t testing.TB) {
	t.Helper()
	name, _, _ := strings.Cut(t.Name(), "/")
	appendLine(t, "DROSSEL_TEST_AGAIN", name)
}
