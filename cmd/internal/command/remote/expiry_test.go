package remote

import (
	"testing"
	"time"
)

func TestParseLifetime(t *testing.T) {
	for text, want := range map[string]time.Duration{
		"90m": 90 * time.Minute, "30d": 720 * time.Hour, "1d12h": 36 * time.Hour,
		"": 0, "0s": 0, "-1h": 0, "24": 0, "1d-1h": 0, "d": 0, "999999d": 0, "60000d2000000h": 0,
	} {
		if got, err := parseLifetime(text); got != want || (err != nil) != (want == 0) {
			t.Errorf("%q: %v, %v, want %v", text, got, err, want)
		}
	}
}
