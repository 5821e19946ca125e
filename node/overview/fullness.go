package overview

import (
	"fmt"
	"slices"
)

// fullness answers which limits are exhausted, and for whom.
func (o *Overview) fullness() Answer {
	if len(o.Limits) == 0 {
		return Answer{
			Headline: "Nothing is limited.", Detail: "There is no limit yet.", Advice: "To begin:",
			Command: "drossel policy init --for api && drossel policy apply limits.yaml",
		}
	}
	a := Answer{Headline: "No limit is exhausted."}
	var others int
	for i := range o.Limits {
		switch l := &o.Limits[i]; {
		case l.Shadow || l.Full() == 0 && l.Denied == 0:
		case a.Alarm:
			others++
		default:
			a.Alarm, a.Headline = true, o.exhaustedHeadline(l)
		}
	}
	if others > 0 {
		a.Detail = plural(others, "other limit is", "other limits are") + " exhausted for some keys too."
	}
	var nearest Key
	for _, k := range o.Keys {
		if k.Used < 1 && k.Used > nearest.Used {
			nearest = k
		}
	}
	switch {
	case nearest.Used > 0:
		a.Detail = joinSentences(a.Detail, fmt.Sprintf("Closest to its limit: %s, %d %% of %s.",
			nearest.Key, int(100*nearest.Used+1e-9), nearest.Limit))
	case others == 0 && a.Alarm:
		a.Detail = "No other limit is exhausted."
	case len(o.Keys) == 0 && !a.Alarm && !slices.ContainsFunc(o.Limits, func(l Limit) bool { return l.Strict }):
		a.Detail = "No key has used more than half of a limit."
	}
	return o.withRejections(a)
}

// exhaustedHeadline returns the headline for a limit that is denying requests or has exhausted
// keys.
func (o *Overview) exhaustedHeadline(l *Limit) string {
	if l.Failing > 0 {
		return "A backend of " + l.Policy + " is failing, and its breaker has opened."
	}
	full := slices.DeleteFunc(slices.Clone(o.Keys), func(k Key) bool { return k.Limit != l.Name || k.Used < 1 })
	if len(full) == 0 {
		return l.Name + " denies requests."
	}
	if more := max(len(full), l.Full()) - 1; more > 0 {
		return fmt.Sprintf("%s is exhausted for %s and %s.",
			l.Name, full[0].Key, plural(more, "more key", "more keys"))
	}
	return fmt.Sprintf("%s is exhausted for %s.", l.Name, full[0].Key)
}
