package policy

import (
	"fmt"
	"slices"
	"strconv"
	"strings"

	"go.yaml.in/yaml/v3"

	"github.com/drossel-dev/drossel/bucket"
)

const (
	// MaxThresholds is the maximum length of Limit.Notify.
	MaxThresholds = 10
	// maxThreshold is a quota with the largest overage, in percent.
	maxThreshold = 100 + maxOverage

	notifyField = "notify"
)

// thresholds reads the field notify of a quota, or inherits it from the limit that l replaces. base may be nil.
func (r *reader) thresholds(n *yaml.Node, where string, l, base *Limit) {
	if l.Algorithm != bucket.CalendarWindow { // bucketLimit reports the field
		return
	}
	if n == nil {
		if base != nil {
			l.Notify = base.Notify
		}
		return
	}
	where += "notify: "
	if r.purpose == toSetWhole {
		r.errorf(n, "%sin an override it %s", where, needsFinalizing)
	}
	if !r.expect(n, yaml.SequenceNode, where, "a list of percentages, such as [80%, 100%]") {
		return
	}
	const want = "a whole percentage of the quota, such as 80%"
	for _, item := range n.Content {
		if !r.expect(item, yaml.ScalarNode, where, want) {
			continue
		}
		digits, ok := strings.CutSuffix(item.Value, "%")
		percent, err := strconv.Atoi(digits)
		switch {
		case !ok || err != nil || digits != strconv.Itoa(percent) || percent < 1 || percent > maxThreshold:
			r.errorf(item, "%s%s: want %s, from 1%% to %d%%", where, quoted(item.Value), want, maxThreshold)
		case slices.Contains(l.Notify, percent):
			r.errorf(item, "%s%d%% is listed twice: remove one", where, percent)
		case len(l.Notify) == MaxThresholds:
			r.errorf(item, "%s%d thresholds, want at most %d", where, len(n.Content), MaxThresholds)
			return
		case r.purpose == toApply && r.partial: // the overage may have changed since the override was stored
			l.Notify = append(l.Notify, percent)
		case percent > 100 && l.Count > 0 && ThresholdOf(l.Count, percent) > l.Burst:
			r.errorf(item, "%s%d%% is more than the quota admits: remove it, or add overage: %d%%",
				where, percent, percent-100)
		default:
			l.Notify = append(l.Notify, percent)
		}
	}
	slices.Sort(l.Notify)
}

// notifyProblem describes what is wrong with l.Notify, or returns "".
func (l *Limit) notifyProblem() string {
	switch {
	case len(l.Notify) == 0:
		return ""
	case l.Algorithm != bucket.CalendarWindow:
		return "notify applies only to a quota, such as quota: 10k/month"
	case len(l.Notify) > MaxThresholds:
		return fmt.Sprintf("notify: %d thresholds, want at most %d", len(l.Notify), MaxThresholds)
	}
	for i, percent := range l.Notify {
		if percent < 1 || percent > maxThreshold || i > 0 && percent <= l.Notify[i-1] {
			return fmt.Sprintf("notify: %v: want ascending percentages from 1 to %d", l.Notify, maxThreshold)
		}
	}
	return ""
}

// notifyText returns the end of Policy.LimitText.
func (l *Limit) notifyText() (text string) {
	if len(l.Notify) > 0 {
		text = ", notify"
	}
	for _, percent := range l.Notify {
		text += fmt.Sprintf(" %d%%", percent)
	}
	return text
}

// ThresholdOf returns the usage that reaches a percentage of a quota. It rounds up to a whole token, except
// above 100%, where it rounds down as overage does. The result is at least 1.
func ThresholdOf(quota int64, percent int) int64 {
	p := int64(percent)
	rest := quota % 100 * p
	if p < 100 {
		rest += 99
	}
	return max(quota/100*p+rest/100, 1)
}

// Notifies reports whether a limit of the policy, its tiers or its overrides has thresholds. p must belong
// to a Set.
func (p *Policy) Notifies() bool {
	return slices.ContainsFunc(p.allVariants, func(v *Policy) bool {
		return slices.ContainsFunc(v.Limits, func(l Limit) bool { return len(l.Notify) > 0 || l.NotifyBelow > 0 })
	})
}

// IsAPIKey reports whether an attribute is a part of the policy's key that holds a verified API key. p must
// belong to a Set.
func (p *Policy) IsAPIKey(attribute string) bool {
	return slices.ContainsFunc(p.parts, func(part keyPart) bool { return part.apiKey == attribute && attribute != "" })
}

// Mask returns a value as it is in a key: for an address that is its network, and otherwise the value itself.
func (a Attribute) Mask(value string) string {
	if a.isAddress() {
		return string(a.appendLenient(nil, value))
	}
	return value
}
