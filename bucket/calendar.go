package bucket

import (
	"math"
	"sort"
	"time"
)

// Calendar is a period of the civil calendar in a time zone. Its windows vary in length: a month
// has 28 to 31 days, and the day on which clocks are set back has 25 hours.
type Calendar uint8

const (
	NoCalendar Calendar = iota // not a calendar window
	Minute                     // in local time
	Hour                       // in local time
	Day                        // by the local date, like all longer periods
	Week                       // Monday to Sunday, as in ISO 8601
	Month                      // the first to the last day
	Year                       // 1 January to 31 December
)

var calendars = []string{"none", "minute", "hour", "day", "week", "month", "year"}

// String returns the name used in YAML, or "unknown" for an undefined value.
func (c Calendar) String() string {
	if int(c) < len(calendars) {
		return calendars[c]
	}
	return "unknown"
}

// longest returns the length of the period's longest window, ignoring clock changes.
func (c Calendar) longest() time.Duration {
	const day = 24 * time.Hour
	return [...]time.Duration{0, time.Minute, time.Hour, day, 7 * day, 31 * day, 366 * day}[c]
}

// Window returns the window in zone that contains the given Unix time, in nanoseconds. c must be
// one of Minute to Year.
//
// Hours follow local time, so in Asia/Kolkata they start at half past in UTC. A clock change in the
// middle of an hour splits it in two. A day starts at its first instant, which is not midnight if
// the clocks skip midnight. If the clocks are set back into the previous day, the day starts at the
// second midnight.
func (c Calendar) Window(unix int64, zone *time.Location) Window {
	at := time.Unix(0, unix).In(zone)
	switch c {
	case Minute:
		return clockWindow(at, int64(time.Minute))
	case Hour:
		return clockWindow(at, int64(time.Hour))
	}
	first := date(at)
	if unix < first.start(zone) { // the clocks will be set back into the previous day
		first.day--
	}
	y, m, d := first.utc().Date()
	var next civil
	var index int64
	switch days := first.days(); c {
	case Day:
		index, next = days, civil{y, m, d + 1}
	case Week:
		index = floorDiv(days+3, 7) // 1970 began on a Thursday
		d -= int(days + 3 - 7*index)
		next = civil{y, m, d + 7}
	case Month:
		index = 12*int64(y) + int64(m) - 1
		d = 1
		next = civil{y, m + 1, 1}
	default:
		index = int64(y)
		m = time.January
		d = 1
		next = civil{y + 1, time.January, 1}
	}
	return Window{index, civil{y, m, d}.start(zone), next.start(zone)}
}

// monthFrom returns the month that contains the given Unix time, for months that start on day (or
// on their last day if they are shorter). Its index is that of the calendar month in which it
// starts.
func monthFrom(day int, unix int64, zone *time.Location) Window {
	start := func(index int64) int64 {
		y, m := int(index/12), time.Month(index%12+1)
		return civil{y, m, min(day, civil{y, m + 1, 0}.utc().Day())}.start(zone)
	}
	index := Month.Window(unix, zone).Index
	if unix < start(index) {
		index--
	}
	return Window{index, start(index), start(index + 1)}
}

// clockWindow returns the local minute or hour that contains at. length is in nanoseconds. The
// index is the window's start in Unix seconds.
func clockWindow(at time.Time, length int64) Window {
	_, offset := at.Zone()
	unix, ahead := at.UnixNano(), int64(offset)*int64(time.Second)
	into := (unix%length + ahead%length) % length
	if into < 0 {
		into += length
	}
	w := Window{Start: math.MinInt64, End: math.MaxInt64}
	if unix >= math.MinInt64+into {
		w.Start = unix - into
	}
	if left := length - into; unix <= math.MaxInt64-left {
		w.End = unix + left
	}
	since, until := at.ZoneBounds()
	if since.After(time.Unix(0, w.Start)) && offsetChanges(since) {
		w.Start = since.UnixNano()
	}
	if !until.IsZero() && until.Before(time.Unix(0, w.End)) && offsetChanges(until) {
		w.End = until.UnixNano()
	}
	w.Index = floorDiv(w.Start, int64(time.Second))
	return w
}

// offsetChanges reports whether the UTC offset changes at a zone transition. The time zone database
// also has transitions that keep the offset.
func offsetChanges(bound time.Time) bool {
	_, after := bound.Zone()
	_, before := bound.Add(-time.Second).Zone()
	return before != after
}

// civil is a date without a time zone. As with time.Date, month and day may be out of range and
// carry over.
type civil struct {
	year  int
	month time.Month
	day   int
}

func date(at time.Time) civil {
	y, m, d := at.Date()
	return civil{y, m, d}
}

// utc returns the date's midnight in UTC.
func (c civil) utc() time.Time { return time.Date(c.year, c.month, c.day, 0, 0, 0, 0, time.UTC) }

// days returns the number of days since 1 January 1970.
func (c civil) days() int64 { return floorDiv(c.utc().Unix(), 24*60*60) }

// start returns the Unix time, in nanoseconds, from which the local date stays at c or later. It
// uses a binary search because the result of time.Date is unspecified if midnight is skipped or
// repeated.
func (c civil) start(zone *time.Location) int64 {
	const maxOffset = 36 * 60 * 60 // no zone is that far from UTC
	days := c.days()
	reached := func(unix int64) bool { return date(time.Unix(unix, 0).In(zone)).days() >= days }
	search := func(from, to int64) int64 {
		return from + int64(sort.Search(int(to-from), func(n int) bool { return reached(from + int64(n)) }))
	}
	from, to := c.utc().Unix()-maxOffset, c.utc().Unix()+maxOffset
	s := search(from, to)
	_, until := time.Unix(s, 0).In(zone).ZoneBounds()
	if u := until.Unix(); !until.IsZero() && u < to && !reached(u) { // clocks are set back past midnight
		s = search(u, to)
	}
	const second = int64(time.Second)
	switch {
	case s > math.MaxInt64/second:
		return math.MaxInt64
	case s < math.MinInt64/second:
		return math.MinInt64
	}
	return s * second
}

func floorDiv(a, b int64) int64 {
	q := a / b
	if a%b < 0 {
		q--
	}
	return q
}
