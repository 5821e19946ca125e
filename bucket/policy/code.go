package policy

import (
	"fmt"
	"slices"
	"strings"

	"github.com/drossel-dev/drossel/bucket"
)

// ParseLimitInCode parses a rate as for ParseWindows and a quota as for ParseQuota, one of which may be empty.
// The results are for Request.Limit and Request.Longer. The quota is the last window.
func ParseLimitInCode(rate, quota string) (first bucket.Limit, others []bucket.Limit, err error) {
	if rate != "" || quota == "" {
		if first, others, err = ParseWindows(rate); err != nil || quota == "" {
			return first, others, err
		}
	}
	q, err := ParseQuota(quota)
	q.Durable = true
	if rate == "" {
		return q, nil, err
	}
	return first, append(others, q), err
}

// IsQuotaInCode reports whether a window is the quota of ParseLimitInCode.
func IsQuotaInCode(l *bucket.Limit) bool { return l.Algorithm == bucket.CalendarWindow && l.Durable }

// FormatWindow formats a window of a limit in code as it is written there.
func FormatWindow(l bucket.Limit) string {
	switch l.Algorithm {
	case bucket.SlidingWindow:
		return FormatRate(l) + " sliding"
	case bucket.Pacer:
		return FormatRate(l) + " paced"
	case bucket.CalendarWindow:
		return fmt.Sprintf("%d/%v", l.Count, l.Calendar)
	}
	return FormatRate(l)
}

// inlineName is the LimitName of a limit in code, or its prefix if that has several windows.
const inlineName = "inline"

// ShownLimitName returns the name of a limit for people. Decisions and headers call every limit in code
// "inline", so the name that the code has given it takes the place of that word.
func ShownLimitName(policy, limit string) string {
	window, isInline := strings.CutPrefix(limit, inlineName)
	if isInline && policy != "" && (window == "" || window[0] == '-') {
		return policy + window
	}
	return limit
}

// FormatWindows formats the windows of a limit in code, such as "5/s; quota 1000/month".
func FormatWindows(windows []bucket.Limit) string {
	texts := make([]string, len(windows))
	for i, l := range windows {
		texts[i] = FormatWindow(l)
		if l.Algorithm == bucket.CalendarWindow {
			texts[i] = "quota " + texts[i]
		}
	}
	return strings.Join(texts, "; ")
}

// These texts let ErrorFromText recognize a mismatch.
const (
	replacesNoCode = "it cannot replace the limit in code of that name"
	noQuotaInCode  = "a quota in code has usage"
)

// RefuseQuotaInCode returns the error of a node that cannot count quotas in code. It wraps ErrMismatch. why is a
// relative clause about their usage.
func RefuseQuotaInCode(why string) error {
	return mismatch{fmt.Errorf("%w: %s, %s", ErrInvalid, noQuotaInCode, why)}
}

// CanReplaceCode returns an error, which wraps ErrMismatch, if a policy of s cannot replace the limit in code of its
// name. Such checks need no API key, so they must not spend or cost anybody's money.
func (s *Set) CanReplaceCode(p *Policy) error {
	isPaid := p.isPaid() || slices.ContainsFunc(p.with, func(name string) bool { return s.byName[name].isPaid() })
	if !isPaid {
		return nil
	}
	return mismatch{fmt.Errorf("%w: policy %s has credits or usage, so %s: "+
		"rename one of them, or remove the rate and the quota from the code", ErrInvalid, quoted(p.Name), replacesNoCode)}
}

func (p *Policy) isPaid() bool {
	return p.Usage != nil || slices.ContainsFunc(p.allVariants, func(v *Policy) bool {
		return slices.ContainsFunc(v.Limits, func(l Limit) bool { return l.Credits })
	})
}
