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

// algorithmFields lists the limit fields that only one algorithm supports.
var algorithmFields = []struct {
	field     string
	algorithm bucket.Algorithm
}{
	{"max_wait", bucket.Pacer},
	{"max_queue", bucket.Pacer},
	{"zone", bucket.CalendarWindow},
	{"overage", bucket.CalendarWindow},
	{notifyField, bucket.CalendarWindow},
}

// bucketLimit reads a limit's algorithm and numbers.
func (r *reader) bucketLimit(m *mapping, where string, count countParser) (l bucket.Limit) {
	rate := m.values["rate"]
	quota := m.values["quota"]
	algorithm := m.values["algorithm"]
	if algorithm != nil {
		l.Algorithm = bucket.Algorithm(r.enum(algorithm, where, "algorithm", algorithms))
	}
	const wantRate, wantQuota = "COUNT/PERIOD, such as 10/min", "COUNT/PERIOD with a calendar period, such as 10k/month"
	switch {
	case rate != nil && quota != nil:
		r.errorf(quota, "%sa limit cannot have both rate and quota: remove one", where)
		return l
	case l.Algorithm == bucket.CalendarWindow && rate != nil:
		r.errorf(rate, "%sa calendar limit has no rate: write quota instead, such as quota: 10k/month", where)
		return l
	case quota != nil && algorithm != nil && l.Algorithm != bucket.CalendarWindow:
		r.errorf(quota, "%sa %v has no quota: write rate instead, or remove the algorithm", where, l.Algorithm)
		return l
	}
	var err error
	switch {
	case quota != nil:
		l.Algorithm = bucket.CalendarWindow
		if r.expect(quota, yaml.ScalarNode, where+"quota: ", wantQuota) {
			if l, err = parseQuota(quota.Value, count); err != nil {
				r.reportNumber(quota, where, err)
			}
			r.recordTimeSyntax(quota, level1CalendarUnits)
		}
	case l.Algorithm == bucket.CalendarWindow:
		r.required(m, where, "quota", wantQuota)
	default:
		rate = r.required(m, where, "rate", wantRate)
		if rate != nil && r.expect(rate, yaml.ScalarNode, where+"rate: ", wantRate) {
			a := l.Algorithm
			if l, err = parseRate(rate.Value, count); err != nil {
				r.reportNumber(rate, where, err)
			}
			r.recordTimeSyntax(rate, level1Units)
			l.Algorithm = a
			if a == bucket.Pacer {
				l.Burst = 0
			}
		}
	}
	for _, f := range algorithmFields {
		if v := m.values[f.field]; v != nil && l.Algorithm != f.algorithm {
			r.errorf(v, "%s%s applies only to a %v, but this limit is a %v: remove it",
				where, f.field, f.algorithm, l.Algorithm)
		}
	}
	r.burst(m, where, &l, count)
	switch l.Algorithm {
	case bucket.Pacer:
		r.pacerQueue(m, where, &l, count)
	case bucket.CalendarWindow:
		r.overage(m, where, &l)
		const wantZone = "a time zone, such as Europe/Berlin"
		if v := m.values["zone"]; v != nil && r.expect(v, yaml.ScalarNode, where+"zone: ", wantZone) {
			l.Zone = v.Value
		}
	}
	return l
}

func (r *reader) burst(m *mapping, where string, l *bucket.Limit, count countParser) {
	v := m.values["burst"]
	if v == nil || !r.expect(v, yaml.ScalarNode, where+"burst: ", "a count, or remove the field") {
		return
	}
	n, err := count.parse(v.Value)
	switch {
	case err != nil:
		r.reportNumber(v, where+"burst: ", err)
	case l.Algorithm == bucket.TokenBucket:
		l.Burst = n
	case n == 0: // a burst of 0 denies all requests, whatever the algorithm
		l.Count = 0
		l.Burst = 0
		l.MaxWait = 0
	default:
		r.errorf(v, "%sburst applies only to a token_bucket, but this limit is a %v: "+
			"remove it, or write 0 to deny all requests", where, l.Algorithm)
	}
}

// pacerQueue reads a pacer's max_wait and max_queue. If only one is set, the other is unbounded. If
// neither is set, no request may wait. An omitted max_wait is inherited from the policy, if that
// has one.
func (r *reader) pacerQueue(m *mapping, where string, l *bucket.Limit, count countParser) {
	wait, queue := m.values["max_wait"], m.values["max_queue"]
	if wait != nil && r.expect(wait, yaml.ScalarNode, where+"max_wait: ", "a duration, such as 250ms") {
		d, err := parseWait(wait.Value)
		if err != nil {
			r.reportNumber(wait, where, err)
		}
		r.recordTimeSyntax(wait, level1Units)
		l.MaxWait, l.Burst = d, bucket.MaxTokens
	}
	if queue != nil && r.expect(queue, yaml.ScalarNode, where+"max_queue: ", "a count") {
		n, err := count.parse(queue.Value)
		if err != nil {
			r.reportNumber(queue, where+"max_queue: ", err)
		}
		l.Burst = n
		if wait == nil {
			l.MaxWait = math.MaxInt64
		}
	}
	if wait == nil {
		inheritMaxWait(l, r.maxWait)
	} else if l.MaxWait == 0 && r.maxWait > 0 {
		l.Burst = bucket.MaxTokens // no request waits either way, but two zeros would inherit the policy's max_wait
	}
	if l.Count == 0 {
		l.MaxWait, l.Burst = 0, 0
	}
}

// parseWait parses a duration, which is a period or 0.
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

// maxOverage is the largest overage, in percent of the quota.
const maxOverage = 1000

// overage reads the percentage by which a quota may be exceeded.
func (r *reader) overage(m *mapping, where string, l *bucket.Limit) {
	v := m.values["overage"]
	const want = "a percentage of the quota, such as 20%"
	if v == nil || !r.expect(v, yaml.ScalarNode, where+"overage: ", want) {
		return
	}
	percent, ok := strings.CutSuffix(v.Value, "%")
	n, bad := parseCount(percent)
	switch {
	case !ok || bad != nil || n > maxOverage:
		r.errorf(v, "%soverage %s: want %s, as a whole number up to %d%%", where, quoted(v.Value), want, maxOverage)
	case l.Count > bucket.MaxTokens/(100+n)*100:
		r.errorf(v, "%soverage %s: the quota with its overage exceeds %d (2^53)",
			where, quoted(v.Value), int64(bucket.MaxTokens))
	default:
		l.Burst = l.Count + l.Count/100*n + l.Count%100*n/100
	}
}

// calendarUnits maps the names of quota periods to their values.
var calendarUnits = func() map[string]bucket.Calendar {
	all := map[string]bucket.Calendar{
		"month": bucket.Month, "months": bucket.Month, "year": bucket.Year, "years": bucket.Year,
	}
	for per, c := range map[time.Duration]bucket.Calendar{
		time.Minute: bucket.Minute, time.Hour: bucket.Hour, 24 * time.Hour: bucket.Day, 7 * 24 * time.Hour: bucket.Week,
	} {
		for name, length := range timeUnits {
			if length == per {
				all[name] = c
			}
		}
	}
	return all
}()

// ParseQuota parses a calendar quota such as "10M/month": a count as in ParseCount, a slash or
// "per", and minute, hour, day, week, month or year, or a synonym. The result has no overage, and
// its zone is UTC. Errors are as in ParseCount.
func ParseQuota(text string) (bucket.Limit, error) { return parseQuota(text, parseCount) }

func parseQuota(text string, count countParser) (bucket.Limit, error) {
	parts, found := cutRate(text)
	if !found {
		return bucket.Limit{}, &numberError{"quota", text, len(text) + 1, `want COUNT/PERIOD, such as "10k/month"`}
	}
	n, bad := count(parts.count)
	if bad != nil {
		return bucket.Limit{}, &numberError{"quota", text, parts.countAt + bad.at, bad.want}
	}
	c, ok := calendarUnits[lowerFirst(parts.period)]
	if !ok {
		return bucket.Limit{}, &numberError{"quota", text, parts.periodAt + 1,
			"want minute, hour, day, week, month or year: for other periods write a rate, and algorithm: fixed_window"}
	}
	return bucket.Limit{Algorithm: bucket.CalendarWindow, Count: n, Burst: n, Calendar: c}, nil
}

// FormatLimit formats a limit for display, in the terms of the policy file.
func FormatLimit(l bucket.Limit) string {
	return formatLimit(l, formatCount, func(n int64) string { return strconv.FormatInt(n, 10) })
}

// formatLimit is like FormatLimit, but formats counts with format, and bursts and queue sizes with
// plain.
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
