package machine

import (
	"strings"
	"testing"
)

// Few returns how many runs a test makes, or seeds it tries: a few with -short, as in test/run, or all.
func Few(short, all int) int {
	if testing.Short() {
		return short
	}
	return all
}

// Some is like Few, with another number for the race detector, which makes each run take several times as long.
func Some(t testing.TB, short, race, all int) int {
	t.Helper()
	if Race && race != all && !testing.Short() {
		again(t)
		all = race
	}
	return Few(short, all)
}

// SkipRace skips a test that takes too long with the race detector.
func SkipRace(t testing.TB) {
	t.Helper()
	if Race {
		again(t)
		t.Skip("run without the race detector")
	}
}

// Heavy marks a test that mostly computes. test/run runs it without the race detector, and test/run --full with it.
func Heavy(t testing.TB) {
	t.Helper()
	if testing.Short() {
		SkipRace(t)
	}
}

// again notes in the file DROSSEL_TEST_AGAIN that the race detector has left out something of a test. test/run runs
// those tests again, without it.
func again(t testing.TB) {
	t.Helper()
	name, _, _ := strings.Cut(t.Name(), "/")
	note(t, "DROSSEL_TEST_AGAIN", name)
}
