package policy_test

import (
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/drossel-dev/drossel/bucket"
	"github.com/drossel-dev/drossel/bucket/policy"
)

func TestInlineRateGrammar(t *testing.T) {
	type rate struct {
		Text, Algorithm string
		Count           int64
		Period          time.Duration
	}
	var cases struct {
		Valid   []rate
		Invalid []string
		Windows struct {
			Valid   map[string][]int64
			Invalid []string
		}
		Units []struct {
			Period time.Duration
			Names  []string
		}
	}
	text, err := os.ReadFile("../../transport/clients/rates.json")
	if err = errors.Join(err, json.Unmarshal(text, &cases)); err != nil || len(cases.Valid) == 0 {
		t.Fatalf("no cases: %v", err)
	}
	for _, unit := range cases.Units {
		for _, name := range unit.Names {
			cases.Valid = append(cases.Valid, rate{Text: "1/" + name, Count: 1, Period: unit.Period})
		}
	}
	algorithms := map[string]bucket.Algorithm{"": bucket.TokenBucket, "sliding": bucket.SlidingWindow, "paced": bucket.Pacer}
	for _, want := range cases.Valid {
		got, err := policy.ParseInlineRate(want.Text)
		if err != nil || got.Count != want.Count || got.Per != want.Period || got.Algorithm != algorithms[want.Algorithm] {
			t.Errorf("got %+v, %v; want %+v", got, err, want)
		}
	}
	for text, want := range cases.Windows.Valid {
		shortest, longer, err := policy.ParseWindows(text)
		counts := []int64{shortest.Count}
		for _, l := range longer {
			counts = append(counts, l.Count)
		}
		if err != nil || !slices.Equal(counts, want) {
			t.Errorf("%q: got the counts %v, %v", text, counts, err)
		}
	}
	for _, text := range cases.Windows.Invalid {
		if _, _, err := policy.ParseWindows(text); err == nil || !strings.Contains(err.Error(), "window") {
			t.Errorf("%q: got %v", text, err)
		}
	}
	for _, text := range cases.Invalid {
		if got, err := policy.ParseInlineRate(text); !errors.Is(err, bucket.ErrInvalidLimit) {
			t.Errorf("%q: got %+v, %v; want ErrInvalidLimit", text, got, err)
		}
	}
}

func FuzzInlineRateOfDuration(f *testing.F) {
	for period := int64(1); period < 1<<60; period *= 6 {
		f.Add(period)
	}
	f.Fuzz(func(t *testing.T, period int64) {
		text := fmt.Sprintf("5/%s", time.Duration(period))
		got, err := policy.ParseInlineRate(text)
		if (err == nil) != (period > 0) || int64(got.Per) != max(period, 0) {
			t.Errorf("%q: got %+v, %v", text, got, err)
		}
	})
}
