package output

import (
	"math"
	"testing"
	"time"

	"github.com/drossel-dev/drossel/cmd/internal/english"
)

func TestFormatDuration(t *testing.T) {
	for d, want := range map[time.Duration]string{
		0: "0 s", 1: "1 ms", 250 * time.Millisecond: "250 ms", 999*time.Millisecond + 1: "1 s", 2500 * time.Millisecond: "2.5 s", 2501 * time.Millisecond: "2.6 s",
		10*time.Second + 1: "11 s", 59*time.Second + 1: "1 min", 90 * time.Second: "1 min 30 s", time.Hour: "1 h", time.Hour + 1: "1 h 1 min",
		24*time.Hour - 1: "1 d", 24*time.Hour - 30*time.Second: "24 h", 24 * time.Hour: "1 d", 661155873982958 * time.Nanosecond: "7 d 16 h", 365 * 24 * time.Hour: "365 d",
	} {
		if got := FormatWait(d); got != want {
			t.Errorf("%v: %q, want %q", d, got, want)
		}
	}
}

func TestFormatElapsed(t *testing.T) {
	for seconds, want := range map[float64]string{
		0: "0 s", 0.00001: "0.1 ms", 0.0041: "4.1 ms", 0.25: "250 ms", 1.234: "1.2 s", 61: "1 min 1 s", 3700: "1 h 2 min", 661155.873982958: "7 d 16 h",
	} {
		if got := FormatSeconds(seconds); got != want {
			t.Errorf("%v: %q, want %q", seconds, got, want)
		}
	}
}

func TestCounts(t *testing.T) {
	for n, want := range map[int64][2]string{
		0: {"0", "0"}, 9999: {"9999", "9999"}, 12345: {"12,345", "12345"}, 1_250_000: {"1,250,000", "1.25M"},
		-123456: {"-123,456", "-123k"}, 999_999: {"999,999", "1M"},
		1 << 53: {"9,007,199,254,740,992", "9.01P"}, math.MaxInt64: {"9,223,372,036,854,775,807", "9.22E"},
		math.MinInt64: {"-9,223,372,036,854,775,808", "-9.22E"},
	} {
		if got := [2]string{english.Number(n), ShortCount(n)}; got != want {
			t.Errorf("%d: %q, want %q", n, got, want)
		}
	}
}

// Nodes report the longest Duration for any time that is longer.
func TestVeryLongTimes(t *testing.T) {
	const want = "more than 292 years"
	for _, got := range []string{
		FormatWait(math.MaxInt64), FormatWait(math.MaxInt64 - time.Second),
		FormatWait(DurationOf(time.Duration(math.MaxInt64).Seconds())), FormatSeconds(1e18), FormatSeconds(math.Inf(1)),
	} {
		if got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
	if got := FormatWait(292 * 365 * 24 * time.Hour); got != "106580 d" {
		t.Errorf("292 years are %q", got)
	}
}
