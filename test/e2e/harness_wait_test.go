package e2e

import (
	"context"
	"testing"
	"time"
)

// patience is how long anything may take that should take seconds at most.
const patience = time.Minute

// scriptTimeout ends a script of the manual that hangs. Some compile Drossel and its dependencies beside other tests.
const scriptTimeout = 15 * time.Minute

// waitFor waits for a condition.
func waitFor(t *testing.T, what string, holds func() bool) {
	t.Helper()
	waitEvery(t, 10*time.Millisecond, what, holds)
}

// waitEvery waits for a condition that is not to be looked at all the time.
func waitEvery(t *testing.T, interval time.Duration, what string, holds func() bool) {
	t.Helper()
	patience := patience
	if *long { // large clusters share one machine
		patience *= 10
	}
	ctx, cancel := context.WithTimeout(t.Context(), patience)
	defer cancel()
	ticks := time.NewTicker(interval)
	defer ticks.Stop()
	for !holds() {
		select {
		case <-ctx.Done():
			t.Fatalf("waited %v for %s", patience, what)
		case <-ticks.C:
		}
	}
}
