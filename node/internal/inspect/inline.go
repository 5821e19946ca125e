package inspect

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/drossel-dev/drossel/bucket"
	"github.com/drossel-dev/drossel/bucket/policy"
	"github.com/drossel-dev/drossel/node/internal/engine/observe/denials"
	"github.com/drossel-dev/drossel/node/internal/engine/readings"
	"github.com/drossel-dev/drossel/node/internal/engine/rules"
	"github.com/drossel-dev/drossel/node/internal/inspect/survey"
	"github.com/drossel-dev/drossel/node/internal/settings/expiry"
	"github.com/drossel-dev/drossel/node/internal/table"
	"github.com/drossel-dev/drossel/node/overview"
)

// This file has the views of inline limits, which no policy describes.

// ofInline is Of for a name that is no policy. It returns unknown if no inline limit has the name either.
func (u *Usage) ofInline(ctx context.Context, req policy.Request, unknown error) (overview.KeyUsage, error) {
	var none *policy.Policy
	report, err := u.readInline(ctx, none, &req)
	if err != nil && u.isInline(req.Policy) {
		return overview.KeyUsage{}, err
	}
	usage := overview.KeyUsage{Policy: req.Policy, Key: none.KeyText(&req), PausedUntil: u.pausedUntil(ctx, nil, req)}
	var override string
	if err == nil {
		if override, usage.OverrideExpiresAt, err = u.overrideInCode(ctx, &req); err != nil {
			report.Incomplete = true
		}
	}
	usage.Source = fromCode
	if override != "" {
		usage.Source = fromCodeOverride
	}
	switch {
	case len(report.Buckets) > 0 && report.Incomplete:
		usage.Assumptions = []string{"some nodes have not answered, so limits with other periods may be missing"}
	case len(report.Buckets) > 0 || !usage.PausedUntil.IsZero():
	case report.Recent == nil:
		return overview.KeyUsage{}, unknown
	case report.Incomplete:
		return usage, fmt.Errorf("%w: the key's owner is unreachable: try again", policy.ErrUnavailable)
	default:
		report.Buckets = []readings.InlineBucket{{Limit: *report.Recent, Window: report.Recent}}
		usage.Assumptions = []string{"the key has no usage, so this is the limit of a recent check with this name"}
	}
	usage.Limits = u.inlineUsage(req.Policy, report, override)
	return usage, nil
}

// isInline reports whether this node has counted inline limits under a name.
func (u *Usage) isInline(name string) bool { return u.Rules.Counters.Inline.All()[name] != nil }

// isSeenInCode is isInline for all nodes that answer.
func (u *Usage) isSeenInCode(ctx context.Context, name string) bool {
	return u.isInline(name) || len(u.Inline.Windows(ctx, name)) > 0
}

// readInline reads the inline limits of a key. p is the policy with their name, or nil.
func (u *Usage) readInline(ctx context.Context, p *policy.Policy, req *policy.Request) (readings.InlineReport, error) {
	key, err := policy.AppendInlineKey(nil, p, req)
	if err != nil {
		return readings.InlineReport{}, err
	}
	return u.Inline.Read(ctx, req.Policy, u.Cluster.BucketID(key)), nil
}

// These are the values of overview.KeyUsage.Source.
const (
	fromCode           = "the limit in code"
	fromCodeOverride   = "an override of the limit in code"
	fromPolicy         = "the policy, which replaces the limit in code"
	fromPolicyOverride = "an override of the policy, which replaces the limit in code"
)

// overrideInCode returns the override that applies to a key of a limit in code now, and its end if it is temporary.
func (u *Usage) overrideInCode(ctx context.Context, req *policy.Request) (text string, until time.Time, err error) {
	key, err := policy.AppendInlineKey(nil, nil, req)
	if err != nil {
		return "", until, err
	}
	e, _, err := u.Override(ctx, u.Cluster.BucketID(policy.FormerKeys(req)[0]))
	if e.Text != "" { // it may be left from a removed policy, so read what checks find
		e, _, err = u.Override(ctx, rules.OtherInlineBuckets(u.Cluster.BucketID(key))[0])
	}
	text, until = expiry.Active(strings.TrimPrefix(e.Text, table.CopyMark), u.Cluster.TimeOfDay())
	return text, until, err
}

// inlineUsage describes the buckets of a key under its override, which may be "".
func (u *Usage) inlineUsage(name string, report readings.InlineReport, override string) []overview.LimitUsage {
	all := []overview.LimitUsage{}
	amounts, _ := policy.ParseAmounts(override)
	if amounts.Unlimited {
		return all
	}
	windows := report.Windows()
	changed, _, _ := amounts.ChangeAll(windows)
	for _, b := range report.Buckets {
		limit := name
		if b.Window != nil && len(windows) > 1 {
			limit = policy.ShownLimitName(name, rules.WindowName(b.Window))
		} else if policy.IsQuotaInCode(&b.Limit) {
			limit = policy.ShownLimitName(name, rules.WindowName(&b.Limit))
		}
		// A bucket has the limit of its last check, which may be from before the override was set.
		if b.Window != nil {
			if now := changed[slices.Index(windows, *b.Window)]; now != *b.Window {
				b.Limit = now
			}
		}
		plan := rules.Plan{Inline: true, Limits: []policy.Limit{{Name: limit, Limit: b.Limit}}}
		all = append(all, readings.Describe(&plan, 0, b.Reading, u.Cluster.TimeOfDay()))
	}
	return all
}

// explainInCode is Explainer.Explain for a name that is no policy. It returns unknown if no limit in code has it either.
func (u *Usage) explainInCode(ctx context.Context, req *policy.Request, unknown error) (policy.Explained, error) {
	windows := u.Inline.Windows(ctx, req.Policy)[req.Policy]
	var none *policy.Policy
	x := policy.ExplainedPolicy{Policy: req.Policy, Applies: true, Why: "a limit in code, as a recent check has stated it"}
	if req.Limit != nil {
		windows = append([]bucket.Limit{*req.Limit}, req.Longer...)
		x.Why = "a limit in code"
	}
	if windows == nil {
		return policy.Explained{}, unknown
	}
	override, _, err := u.overrideInCode(ctx, req)
	if err != nil {
		return policy.Explained{}, err
	}
	x.Key = none.KeyText(req)
	x.Variant = "the code"
	if override != "" {
		x.Variant = "per-key override: " + override
	}
	amounts, _ := policy.ParseAmounts(override)
	changed, _, _ := amounts.ChangeAll(windows)
	if amounts.Unlimited {
		x.Why += ", and unlimited by an override"
		changed = nil
	}
	for i, l := range changed {
		e := policy.ExplainedLimit{Name: req.Policy, Limit: policy.FormatLimit(l), Unit: policy.Requests, Cost: req.RequestCount()}
		if len(windows) > 1 || policy.IsQuotaInCode(&l) {
			e.Name = policy.ShownLimitName(req.Policy, rules.WindowName(&windows[i]))
		}
		x.Limits = append(x.Limits, e)
	}
	return policy.Explained{Policies: []policy.ExplainedPolicy{x}}, nil
}

// describeInlineKey is describeKey for a limit in code.
func (ds *Denials) describeInlineKey(ctx context.Context, r *overview.Reason, d *denials.Denial) {
	r.Source = fromCode
	if d.Request.Parts == nil {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, usageTimeout)
	defer cancel()
	usage, err := ds.cfg.Usage.Of(ctx, policy.Request{Policy: d.Policy, Parts: d.Request.Parts})
	if err != nil {
		return
	}
	r.Now = usage.Limits
	r.Source = cmp.Or(usage.Source, fromCode)
	r.OverrideExpiresAt = usage.OverrideExpiresAt
	if d.Decision.Never || d.Decision.Degraded {
		return
	}
	args := append([]string{d.Policy}, d.Request.Parts...)
	r.Reset = overview.Command("drossel reset", args...)
	if l := d.Rule; l != nil && l.Count <= bucket.MaxTokens/2 && (usage.Source == fromCode || usage.Source == fromCodeOverride) {
		flag := "--rate " + policy.FormatRate(bucket.Limit{Count: 2 * l.Count, Per: l.Per})
		if l.Algorithm == bucket.CalendarWindow {
			flag = fmt.Sprintf("--quota %d/%v", 2*l.Count, l.Calendar)
		}
		r.Raise = overview.Command("drossel override set "+flag, args...)
	}
}

// inlineSeries returns the name under which the history has the inline limits of a name.
func inlineSeries(name string) survey.Name {
	return survey.Name{Policy: overview.InlineName, Limit: name}
}

// inlineLimits returns the inline limits that deny most, or the one with the given name.
func (r *reporter) inlineLimits(only string, rates *survey.Rates) (all []overview.Limit) {
	for name, n := range r.Checks.Inline.All() {
		if name == rules.TokenRates || r.Limits.Rules.Load().Replacement(name) != nil || (only != "" && name != only) {
			continue
		}
		all = append(all, overview.Limit{
			Policy: name, Name: name, Text: inlineText(n.Recent()),
			Denied:  rates.Now(inlineSeries(name))[survey.Denied],
			Minutes: rates.Series(inlineSeries(name), survey.Denied, int(time.Minute/overview.Step)),
		})
	}
	return survey.RankLimits(all, func(l *overview.Limit) *overview.Limit { return l })
}

func inlineText(windows []bucket.Limit, varies bool) string {
	rate := policy.FormatWindows(windows)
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
