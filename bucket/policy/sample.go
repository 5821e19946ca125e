package policy

import (
	"fmt"
	"regexp"
	"slices"
	"strconv"
)

// MaxSample is the maximum of Policy.Sample.
const MaxSample = 1000

var percentage = regexp.MustCompile(`^(0|[1-9][0-9]{0,5})(?:\.([0-9]{1,6}))?%$`)

// parseSample parses a percentage such as "10%" or "2.5%" as one check in n, for n from 1 to
// MaxSample. On failure, want describes a valid value.
func parseSample(text string) (n int, want string) {
	m := percentage.FindStringSubmatch(text)
	if m == nil {
		return 0, "want a percentage of the checks, such as 10%"
	}
	share, _ := strconv.ParseInt(m[1]+m[2], 10, 64) // at most twelve digits
	total := int64(100)
	for range m[2] {
		total *= 10
	}
	if share > total {
		return 0, "want at most 100%, which is every check"
	}
	if share == 0 || nearestSample(share, total) > MaxSample {
		return 0, "want at least " + formatSample(MaxSample)
	}
	if n := nearestSample(share, total); isSample(n, share, total) {
		return int(n), ""
	}
	below := int(total / share)
	return 0, fmt.Sprintf("want one check in N for a whole number N, such as %s (one in %d) or %s (one in %d)",
		formatSample(below), below, formatSample(below+1), below+1)
}

// formatSample returns the shortest percentage that parseSample parses as n, for n from 1 to
// MaxSample.
func formatSample(n int) string {
	for decimals, scale := 0, int64(1); ; decimals, scale = decimals+1, scale*10 {
		total := 100 * scale
		share := nearestSample(int64(n), total)
		if share > 0 && nearestSample(share, total) == int64(n) && isSample(int64(n), share, total) {
			return strconv.FormatFloat(float64(share)/float64(scale), 'f', decimals, 64) + "%"
		}
	}
}

// nearestSample returns total/share, rounded to the nearest integer.
func nearestSample(share, total int64) int64 { return (2*total + share) / (2 * share) }

// isSample reports whether n*share is within 1% of total, so that both 33% and 33.3% mean a third.
func isSample(n, share, total int64) bool {
	off := total - n*share
	return max(off, -off)*100 <= total
}

// sampleProblems describes everything that is wrong with p.Sample.
func (p *Policy) sampleProblems() []string {
	if p.Sample < 0 || p.Sample > MaxSample {
		return []string{fmt.Sprintf("sample: one check in %d, want one in 1 to %d", p.Sample, MaxSample)}
	}
	if p.Sample <= 1 {
		return nil
	}
	if p.CostAfter {
		return []string{fmt.Sprintf("sample: one check in %d, but cost.after must charge every request: remove sample",
			p.Sample)}
	}
	var problems []string
	direct := -1
	unleasable := -1
	smallest := -1
	for i, l := range p.Limits {
		if l.InFlight {
			return []string{fmt.Sprintf("sample: one check in %d, but limit %d is in_flight, "+
				"which must count every request: remove sample", p.Sample, i+1)}
		}
		if direct < 0 && (l.Consistency == Direct || l.Consistency == Strict) {
			direct = i
		}
		if unleasable < 0 && !l.Algorithm.Lends() {
			unleasable = i
		}
		// Skip invalid limits: they are reported elsewhere, and their burst may be a placeholder.
		if l.Validate() == nil && (smallest < 0 || l.Burst < p.Limits[smallest].Burst) {
			smallest = i
		}
	}
	if direct >= 0 {
		problems = append(problems, fmt.Sprintf("sample: one check in %d, but limit %d is %v, "+
			"which must decide every check: remove one of the two", p.Sample, direct+1, p.Limits[direct].Consistency))
	}
	if !p.hasUniformCost() {
		problems = append(problems, fmt.Sprintf("sample: one check in %d, but the limits count different units, "+
			"are weighted, have conditions or are in shadow mode: remove sample", p.Sample))
	}
	if unleasable >= 0 {
		problems = append(problems, fmt.Sprintf("sample: one check in %d, but limit %d is a %v, "+
			"which must decide every check: remove sample", p.Sample, unleasable+1, p.Limits[unleasable].Algorithm))
	}
	if smallest >= 0 && int64(p.Sample) > p.Limits[smallest].Burst {
		fits := max(1, int(p.Limits[smallest].Burst))
		problems = append(problems, fmt.Sprintf("sample: at one check in %d, a decided check consumes up to %d tokens, "+
			"more than the burst %d of limit %d: lower it to one in %d (%s), or raise the burst",
			p.Sample, p.Sample, p.Limits[smallest].Burst, smallest+1, fits, formatSample(fits)))
	}
	return problems
}

// hasUniformCost reports whether all limits are enforced, unconditional and unweighted, and count
// the same unit.
func (p *Policy) hasUniformCost() bool {
	return p.Weights.By == "" && !slices.ContainsFunc(p.Limits, func(l Limit) bool {
		return l.countedUnit() != p.Limits[0].countedUnit() || l.Shadow || len(l.When) > 0
	})
}
