package policy_test

import (
	"testing"
	"time"

	"github.com/drossel-dev/drossel/bucket"
	"github.com/drossel-dev/drossel/bucket/policy"
)

// TestUnits: a rate and a quota know the same names of a period that both may have.
func TestUnits(t *testing.T) {
	calendar := map[time.Duration]bucket.Calendar{time.Minute: bucket.Minute, time.Hour: bucket.Hour, day: bucket.Day, 7 * day: bucket.Week}
	for per, names := range map[time.Duration][]string{
		time.Nanosecond: {"ns", "nanosecond", "nanoseconds"}, time.Microsecond: {"us", "microsecond", "microseconds"},
		time.Millisecond: {"ms", "msec", "millisecond", "milliseconds"}, time.Second: {"s", "sec", "secs", "second", "seconds", "Second"},
		time.Minute: {"m", "min", "mins", "minute", "minutes", "Min"}, time.Hour: {"h", "hr", "hrs", "hour", "hours", "Hours"},
		day: {"d", "day", "days", "Day"}, 7 * day: {"w", "wk", "week", "weeks", "Week"},
	} {
		for _, name := range names {
			if got, ok := policy.Unit(name); !ok || got != per {
				t.Errorf("%s is %v, %v, want %v", name, got, ok, per)
			}
			if l, err := policy.ParseRate("5/3" + name); err != nil || l.Per != 3*per {
				t.Errorf("5/3%s: %v, %v", name, l.Per, err)
			}
			if q, err := policy.ParseQuota("5 per " + name); calendar[per] != 0 && (err != nil || q.Calendar != calendar[per]) || calendar[per] == 0 && err == nil {
				t.Errorf("5 per %s as a quota: %v, %v", name, q.Calendar, err)
			}
		}
	}
	for _, name := range []string{"", "M", "month", "fortnight", "DAY"} {
		if got, ok := policy.Unit(name); ok {
			t.Errorf("%q is %v", name, got)
		}
	}
	for text, want := range map[string]bucket.Calendar{"5/months": bucket.Month, "5 / Year": bucket.Year, "5 per years": bucket.Year} {
		if q, err := policy.ParseQuota(text); err != nil || q.Calendar != want || q.Count != 5 {
			t.Errorf("%s: %+v, %v", text, q, err)
		}
	}
}
