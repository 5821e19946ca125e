package inspect

import (
	"context"
	"fmt"
	"time"

	"github.com/drossel-dev/drossel/bucket"
	"github.com/drossel-dev/drossel/bucket/policy"
	"github.com/drossel-dev/drossel/node/internal/engine/observe/denials"
	"github.com/drossel-dev/drossel/node/internal/engine/readings"
	"github.com/drossel-dev/drossel/node/internal/engine/rules"
	"github.com/drossel-dev/drossel/node/internal/inspect/survey"
	"github.com/drossel-dev/drossel/node/overview"
)

// This file has the views of inline limits, which no policy describes.

// inlineLimit is the LimitName in their decisions.
const inlineLimit = "inline"

// ofInline is Of for a name that is no policy. It returns unknown if no inline limit has the name either.
func (u *Usage) ofInline(ctx context.Context, req policy.Request, unknown error) (overview.KeyUsage, error) {
	var none *policy.Policy
	report, err := u.readInline(ctx, none, &req)
	if err != nil && u.isInline(req.Policy) {
		return overview.KeyUsage{}, err
	}
	usage := overview.KeyUsage{Policy: req.Policy, Key: none.KeyText(&req), PausedUntil: u.pausedUntil(ctx, nil, req)}
	switch {
	case len(report.Buckets) > 0 && report.Incomplete:
		usage.Assumptions = []string{"some nodes have not answered, so limits with other periods may be missing"}
	case len(report.Buckets) > 0 || !usage.PausedUntil.IsZero():
	case report.Recent == nil:
		return overview.KeyUsage{}, unknown
	case report.Incomplete:
		return usage, fmt.Errorf("%w: the key's owner is unreachable: try again", policy.ErrUnavailable)
	default:
		report.Buckets = []readings.InlineBucket{{Limit: *report.Recent}}
		usage.Assumptions = []string{"the key has no usage, so this is the limit of a recent check with this name"}
	}
	usage.Limits = u.inlineUsage(req.Policy, report)
	return usage, nil
}

// isInline reports whether this node has counted inline limits under a name.
func (u *Usage) isInline(name string) bool { return u.Rules.Counters.Inline.All()[name] != nil }

// readInline reads the inline limits of a key. p is the policy with their name, or nil.
func (u *Usage) readInline(ctx context.Context, p *policy.Policy, req *policy.Request) (readings.InlineReport, error) {
	key, err := policy.AppendInlineKey(nil, p, req)
	if err != nil {
		return readings.InlineReport{}, err
	}
	return u.Inline.Read(ctx, req.Policy, u.Cluster.BucketID(key)), nil
}

func (u *Usage) inlineUsage(name string, report readings.InlineReport) []overview.LimitUsage {
	all := []overview.LimitUsage{}
	for _, b := range report.Buckets {
		limit := inlineLimit
		if b.Window > 0 {
			limit = rules.WindowName(b.Window)
		}
		plan := rules.Plan{Inline: true, Limits: []policy.Limit{{Name: overview.LimitName(name, limit), Limit: b.Limit}}}
		all = append(all, readings.Describe(&plan, 0, b.Reading, u.Cluster.TimeOfDay()))
	}
	return all
}

// describeInlineKey is describeKey for an inline limit, which no override raises.
func (ds *Denials) describeInlineKey(ctx context.Context, r *overview.Reason, d *denials.Denial) {
	if d.Request.Parts == nil {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, usageTimeout)
	defer cancel()
	p, _ := ds.cfg.Rules.Load().Policies.Policy(d.Policy)
	report, err := ds.cfg.Usage.readInline(ctx, p, &policy.Request{Policy: d.Policy, Parts: d.Request.Parts})
	if err != nil {
		return
	}
	r.Now = ds.cfg.Usage.inlineUsage(d.Policy, report)
	if !d.Decision.Never && !d.Decision.Degraded {
		r.Reset = overview.Command("drossel reset --inline", append([]string{d.Policy}, d.Request.Parts...)...)
	}
}

// inlineSeries returns the name under which the history has the inline limits of a name.
func inlineSeries(name string) survey.Name {
	return survey.Name{Policy: overview.InlineName, Limit: name}
}

// inlineLimits returns the inline limits that deny most, or the one with the given name.
func (r *reporter) inlineLimits(only string, rates *survey.Rates) (all []overview.Limit) {
	for name, n := range r.Checks.Inline.All() {
		if name == rules.TokenRates || (only != "" && name != only) {
			continue
		}
		all = append(all, overview.Limit{
			Policy: name, Name: overview.LimitName(name, inlineLimit), Text: inlineText(n.Recent()),
			Denied:  rates.Now(inlineSeries(name))[survey.Denied],
			Minutes: rates.Series(inlineSeries(name), survey.Denied, int(time.Minute/overview.Step)),
		})
	}
	return survey.RankLimits(all, func(l *overview.Limit) *overview.Limit { return l })
}

func windowText(l bucket.Limit) string {
	rate := policy.FormatRate(l)
	switch l.Algorithm {
	case bucket.SlidingWindow:
		rate += " sliding"
	case bucket.Pacer:
		rate += " paced"
	case bucket.CalendarWindow:
		rate = fmt.Sprintf("%d/%v", l.Count, l.Calendar)
	}
	return rate
}

func inlineText(windows []bucket.Limit, varies bool) string {
	rate := windowText(windows[0])
	for _, l := range windows[1:] {
		rate += "; " + windowText(l)
	}
	if varies {
		return "rates in code, such as " + rate
	}
	return rate + ", in code"
}

// InlineStats sums the counts of inline limits by name.
func InlineStats(names *rules.InlineNames) (all []overview.PolicyStats) {
	for name, n := range names.All() {
		all = append(all, PolicyStats(name, &n.Counts))
	}
	if !names.Other.IsZero() {
		all = append(all, PolicyStats(rules.OtherInline, &names.Other))
	}
	return all
}
