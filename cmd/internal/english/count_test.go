package english_test

import (
	"testing"

	"github.com/drossel-dev/drossel/cmd/internal/english"
)

func TestCount(t *testing.T) {
	for n, want := range map[int]string{
		0: "0 policies", 1: "1 policy", 2: "2 policies", 9999: "9999 policies", 10_000: "10,000 policies",
		-123_456: "-123,456 policies", 1_234_567: "1,234,567 policies",
	} {
		if got := english.Count(n, "policy", "policies"); got != want {
			t.Errorf("Count(%d) = %q, want %q", n, got, want)
		}
	}
}
