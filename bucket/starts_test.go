package bucket

import (
	"testing"
	"time"

	"pgregory.net/rapid"
)

// TestMonthsThatStartLater compares windows with a walk through the calendar, day by day.
func TestMonthsThatStartLater(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		l := Limit{
			Algorithm: CalendarWindow, Calendar: Month, Starts: rapid.Uint8Range(1, 31).Draw(t, "starts"),
			Zone: rapid.SampledFrom([]string{"UTC", "Europe/Berlin", "America/Los_Angeles", "Asia/Kathmandu"}).Draw(t, "zone"),
		}
		zone, _ := time.LoadLocation(l.Zone)
		at := time.Date(2023, 1, 1, rapid.IntRange(0, 6*366*24).Draw(t, "hours"), 0, 0, 0, zone)
		walk := func(day time.Time, step int) int64 {
			for day.Day() != int(l.Starts) && (day.Day() > int(l.Starts) || day.AddDate(0, 0, 1).Day() != 1) {
				day = day.AddDate(0, 0, step)
			}
			return day.UnixNano()
		}
		today := time.Date(at.Year(), at.Month(), at.Day(), 0, 0, 0, 0, zone)
		w := l.WindowAt(at.UnixNano())
		if start, end := walk(today, -1), walk(today.AddDate(0, 0, 1), 1); w.Start != start || w.End != end || l.WindowAt(end).Index != w.Index+1 {
			t.Fatalf("%v is in %v to %v, want %v to %v", at, time.Unix(0, w.Start), time.Unix(0, w.End), time.Unix(0, start), time.Unix(0, end))
		}
		if read, _, err := ReadLimit(l.Append(nil)); err != nil || read != l {
			t.Fatalf("%+v is read as %+v, %v", l, read, err)
		}
	})
}
