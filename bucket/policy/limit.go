package policy

import (
	"fmt"
	"math"
	"strconv"
	"strings"
	"time"

	"go.yaml.in/yaml/v3"

	"github.com/drossel-dev/drossel/bucket"
)

var algorithms = []string{
	bucket.TokenBucket.String(), bucket.Pacer.String(), bucket.SlidingWindow.String(), bucket.FixedWindow.String(),
	bucket.FirstHitWindow.String(), bucket.CalendarWindow.String(),
}

// fieldsOf are the fields of a limit that only some algorithm knows.
var fieldsOf = []struct {
	field string
	of    bucket.Algorithm
}{
	{"max_wait", bucket.Pacer},
	{"max_queue", bucket.Pacer},
	{"zone", bucket.CalendarWindow},
	{"overage", bucket.CalendarWindow},
}

// numbers reads how much a limit admits, and by which algorithm.
func (r *reader) numbers(m *mapping, where string, count counter) (l bucket.Limit) {
	rate, quota, algorithm := m.values["rate"], m.values["quota"], m.values["algorithm"]
	if algorithm != nil {
		l.Algorithm = bucket.Algorithm(r.word(algorithm, where, "algorithm", algorithms))
	}
	const wantRate, wantQuota = "COUNT/PERIOD, such as 10/min", "COUNT/PERIOD of the calendar, such as 10k/month"
	switch {
	case rate != nil && quota != nil:
		r.wrong(quota, "%srate and quota: leave one out", where)
		return l
	case l.Algorithm == bucket.CalendarWindow && rate != nil:
		r.wrong(rate, "%sa calendar limit has no rate: write quota instead, such as quota: 10k/month", where)
		return l
	case quota != nil && algorithm != nil && l.Algorithm != bucket.CalendarWindow:
		r.wrong(quota, "%sa %v has no quota: write rate instead, or leave the algorithm out", where, l.Algorithm)
		return l
	}
	var err error
	switch {
	case quota != nil:
		l.Algorithm = bucket.CalendarWindow
		if r.is(quota, yaml.ScalarNode, where+"quota: ", wantQuota) {
			if l, err = parseQuota(quota.Value, count); err != nil {
				r.number(quota, where, err)
			}
			r.noteTime(quota, firstCalendarUnits)
		}
	case l.Algorithm == bucket.CalendarWindow:
		r.required(m, where, "quota", wantQuota)
	default:
		if rate = r.required(m, where, "rate", wantRate); rate != nil && r.is(rate, yaml.ScalarNode, where+"rate: ", wantRate) {
			a := l.Algorithm
			if l, err = parseRate(rate.Value, count); err != nil {
				r.number(rate, where, err)
			}
			r.noteTime(rate, firstUnits)
			if l.Algorithm = a; a == bucket.Pacer {
				l.Burst = 0
			}
		}
	}
	for _, f := range fieldsOf {
		if v := m.values[f.field]; v != nil && l.Algorithm != f.of {
			r.wrong(v, "%s%s belongs to a %v, and this is a %v: leave it out", where, f.field, f.of, l.Algorithm)
		}
	}
	r.burst(m, where, &l, count)
	switch l.Algorithm {
	case bucket.Pacer:
		r.queue(m, where, &l, count)
	case bucket.CalendarWindow:
		r.overage(m, where, &l)
		if v := m.values["zone"]; v != nil && r.is(v, yaml.ScalarNode, where+"zone: ", "a time zone, such as Europe/Berlin") {
			l.Zone = v.Value
		}
	}
	return l
}

func (r *reader) burst(m *mapping, where string, l *bucket.Limit, count counter) {
	v := m.values["burst"]
	if v == nil || !r.is(v, yaml.ScalarNode, where+"burst: ", "a count, or leave it out") {
		return
	}
	n, err := count.read(v.Value)
	switch {
	case err != nil:
		r.number(v, where+"burst: ", err)
	case l.Algorithm == bucket.TokenBucket:
		l.Burst = n
	case n == 0: // blocks all, whatever the algorithm
		l.Count, l.Burst, l.MaxWait = 0, 0, 0
	default:
		r.wrong(v, "%sburst belongs to a token_bucket, and this is a %v: leave it out, or write 0 to block all", where, l.Algorithm)
	}
}

// queue reads how many may wait for a pacer, and how long. Of the two one may be left out, and does not bound then; without either
// none may wait. The max_wait of the policy stands in for one that is left out.
func (r *reader) queue(m *mapping, where string, l *bucket.Limit, count counter) {
	wait, queue := m.values["max_wait"], m.values["max_queue"]
	if wait != nil && r.is(wait, yaml.ScalarNode, where+"max_wait: ", "a time, such as 250ms") {
		d, err := parseWait(wait.Value)
		if err != nil {
			r.number(wait, where, err)
		}
		r.noteTime(wait, firstUnits)
		l.MaxWait, l.Burst = d, bucket.MaxTokens
	}
	if queue != nil && r.is(queue, yaml.ScalarNode, where+"max_queue: ", "a count") {
		n, err := count.read(queue.Value)
		if err != nil {
			r.number(queue, where+"max_queue: ", err)
		}
		if l.Burst = n; wait == nil {
			l.MaxWait = math.MaxInt64
		}
	}
	if wait == nil {
		pace(l, r.maxWait)
	} else if l.MaxWait == 0 && r.maxWait > 0 {
		l.Burst = bucket.MaxTokens // none waits either way, and two zeros would stand for the policy's max_wait
	}
	if l.Count == 0 {
		l.MaxWait, l.Burst = 0, 0
	}
}

// parseWait reads a time as a period, or 0.
func parseWait(text string) (time.Duration, error) {
	if text == "0" || text == "0s" {
		return 0, nil
	}
	d, bad := parsePeriod(strings.Trim(text, " "))
	if bad != nil {
		return 0, &numberError{"max_wait", text, bad.at, bad.want}
	}
	return d, nil
}

// maxOverage bounds an overage, in percent of its quota.
const maxOverage = 1000

// overage reads how much of a quota is admitted beyond it, as a percentage.
func (r *reader) overage(m *mapping, where string, l *bucket.Limit) {
	v := m.values["overage"]
	const want = "a percentage of the quota, such as 20%"
	if v == nil || !r.is(v, yaml.ScalarNode, where+"overage: ", want) {
		return
	}
	percent, ok := strings.CutSuffix(v.Value, "%")
	n, bad := parseCount(percent)
	switch {
	case !ok || bad != nil || n > maxOverage:
		r.wrong(v, "%soverage %s: want %s, in whole percents up to %d%%", where, quoted(v.Value), want, maxOverage)
	case l.Count > bucket.MaxTokens/(100+n)*100:
		r.wrong(v, "%soverage %s: with it the quota is above %d (2^53)", where, quoted(v.Value), int64(bucket.MaxTokens))
	default:
		l.Burst = l.Count + l.Count/100*n + l.Count%100*n/100
	}
}

// calendarUnits are the periods of a quota by their names.
var calendarUnits = func() map[string]bucket.Calendar {
	all := map[string]bucket.Calendar{"month": bucket.Month, "months": bucket.Month, "year": bucket.Year, "years": bucket.Year}
	for per, c := range map[time.Duration]bucket.Calendar{
		time.Minute: bucket.Minute, time.Hour: bucket.Hour, 24 * time.Hour: bucket.Day, 7 * 24 * time.Hour: bucket.Week,
	} {
		for name, of := range units {
			if of == per {
				all[name] = c
			}
		}
	}
	return all
}()

// ParseQuota reads how much a period of the calendar admits, such as "10M/month": a count as ParseCount reads it, a slash or "per",
// and minute, hour, day, week, month or year, or another name of one of these. The result has no overage, and its zone is UTC. Every error wraps
// bucket.ErrInvalidLimit, says at which byte the text goes wrong, counted from 1, and what is wanted there.
func ParseQuota(text string) (bucket.Limit, error) { return parseQuota(text, parseCount) }

func parseQuota(text string, count counter) (bucket.Limit, error) {
	parts, found := cutRate(text)
	if !found {
		return bucket.Limit{}, &numberError{"quota", text, len(text) + 1, `want COUNT/PERIOD, such as "10k/month"`}
	}
	n, bad := count(parts.count)
	if bad != nil {
		return bucket.Limit{}, &numberError{"quota", text, parts.countAt + bad.at, bad.want}
	}
	c, ok := calendarUnits[lowered(parts.period)]
	if !ok {
		return bucket.Limit{}, &numberError{"quota", text, parts.periodAt + 1, "want minute, hour, day, week, month or year: " +
			"for other periods write a rate, and algorithm: fixed_window"}
	}
	return bucket.Limit{Algorithm: bucket.CalendarWindow, Count: n, Burst: n, Calendar: c}, nil
}

// FormatLimit returns the numbers of a limit for people to read, in the words of YAML.
func FormatLimit(l bucket.Limit) string {
	return formatLimit(l, formatCount, func(n int64) string { return strconv.FormatInt(n, 10) })
}

// formatLimit is FormatLimit with other numbers: of counts, and of what is admitted at once.
func formatLimit(l bucket.Limit, format, plain func(int64) string) string {
	switch l.Algorithm {
	case bucket.TokenBucket:
		return fmt.Sprintf("%s, burst %s", formatRate(l, format), plain(l.Burst))
	case bucket.Pacer:
		text := "pacer " + formatRate(l, format)
		if l.MaxWait < math.MaxInt64 {
			text += ", max_wait " + l.MaxWait.String()
		}
		if l.Burst < bucket.MaxTokens {
			text += ", max_queue " + plain(l.Burst)
		}
		return text
	case bucket.CalendarWindow:
		text := fmt.Sprintf("quota %s/%v", format(l.Count), l.Calendar)
		if l.Zone != "" {
			text += ", zone " + l.Zone
		}
		if l.Starts > 1 {
			text += fmt.Sprint(", starts ", l.Starts)
		}
		if l.Burst > l.Count {
			text += ", overage to " + format(l.Burst)
		}
		return text
	default:
		return l.Algorithm.String() + " " + formatRate(l, format)
	}
}
