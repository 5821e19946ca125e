package cases

import (
	"fmt"
	"math"
	"regexp"
	"strconv"
	"time"

	"go.yaml.in/yaml/v3"

	"github.com/drossel-dev/drossel/bucket/policy"
)

const wantDuration = "a duration, such as 250ms, 90s, 1m30s or 2d"

var durationPart = regexp.MustCompile(`^([0-9]{1,19})(?:\.([0-9]{1,9}))?([A-Za-zµμ]+)`)

// parseDuration parses one or more numbers with units, such as "1.5s" or "1d12h". "0" needs no
// unit. ok is false if text is malformed or exceeds 292 years.
func parseDuration(text string) (span time.Duration, ok bool) {
	if text == "0" {
		return 0, true
	}
	for rest := text; rest != ""; {
		m := durationPart.FindStringSubmatch(rest)
		if m == nil {
			return 0, false
		}
		unit, known := policy.Unit(m[3])
		whole, err := strconv.ParseInt(m[1], 10, 64)
		if !known || err != nil || whole > int64((math.MaxInt64-span)/unit) {
			return 0, false
		}
		part := time.Duration(whole) * unit
		for i, digit := range m[2] { // fractions of a nanosecond are dropped
			part += unit / power10(i+1) * time.Duration(digit-'0')
		}
		if part < 0 || span > math.MaxInt64-part {
			return 0, false
		}
		span += part
		rest = rest[len(m[0]):]
	}
	return span, text != ""
}

func power10(n int) time.Duration {
	p := time.Duration(1)
	for range n {
		p *= 10
	}
	return p
}

// duration parses a duration.
func (r *parser) duration(n *yaml.Node, where string) time.Duration {
	if !r.expectKind(n, yaml.ScalarNode, where, wantDuration) {
		return 0
	}
	d, ok := parseDuration(n.Value)
	if !ok {
		r.errorf(n, "%s%s, want %s", where, quoted(n.Value), wantDuration)
	}
	return d
}

const wantTimestamp = "a timestamp, such as 2026-03-01T00:00:00Z"

// timestamp parses an RFC 3339 time in the supported range of years.
func (r *parser) timestamp(n *yaml.Node, where string) time.Time {
	if !r.expectKind(n, yaml.ScalarNode, where, wantTimestamp) {
		return defaultStart
	}
	at, err := time.Parse(time.RFC3339Nano, n.Value)
	if err != nil {
		r.errorf(n, "%s%s, want %s", where, quoted(n.Value), wantTimestamp)
		return defaultStart
	}
	if problem := yearProblem(at); problem != "" {
		r.errorf(n, "%s%s", where, problem)
		return defaultStart
	}
	return at
}

// yearProblem returns a message if at is outside the supported years, and "" otherwise.
func yearProblem(at time.Time) string {
	if y := at.UTC().Year(); y < 1970 || y > 2200 {
		return fmt.Sprintf("the year %d, want 1970 to 2200", y)
	}
	return ""
}
