package policy_test

import (
	"strings"
	"testing"

	"github.com/drossel-dev/drossel/bucket/policy"
)

// TestCountsWithSeparators: a number that two countries read differently is never guessed, and both readings are told.
func TestCountsWithSeparators(t *testing.T) {
	for text, want := range map[string]string{
		"1.000/s":     "this could mean 1000/s or 1/s: write the one you mean",
		"12.500/min":  "this could mean 12500/min or 25/2min: write the one you mean",
		"1,000/s":     "this could mean 1000 or 1: write the one you mean",
		"2.000.000/d": "want a whole number without separators: write 2000000",
		"2 000/d":     "want a whole number without separators: write 2000",
		"2'000/d":     "want a whole number without separators: write 2000",
		"0.500/s":     "write 1/2s instead of 0.500/s",
		"1.0/s":       "write 1/s instead of 1.0/s",
		"1.5/s":       "write 3/2s instead of 1.5/s",
		"1.000k/s":    "want a whole number, such as",
	} {
		if _, err := policy.ParseRate(text); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %v, want %s", text, err, want)
		}
	}
	if _, err := policy.ParseCount("1.000"); err == nil || !strings.Contains(err.Error(), "this could mean 1000 or 1:") {
		t.Error(err)
	}
	if _, err := policy.ParseQuota("1.000/month"); err == nil || !strings.Contains(err.Error(), "this could mean 1000 or 1:") {
		t.Error(err)
	}
}
