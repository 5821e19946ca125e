package policy

import (
	"fmt"
	"strconv"
	"strings"
)

// explainQueue says how a variant of a policy has a request wait.
func (p *Policy) explainQueue(req *Request, x *ExplainedPolicy) {
	if !p.HasQueue() {
		return
	}
	x.Queue, x.Tier, x.Protect = p.queueText(), p.standingText(req), p.Protect.text()
}

func (p *Policy) queueText() string {
	var text string
	switch {
	case !p.reals.HasQueue() && !p.slots.HasQueue():
		return "no request waits, in shadow mode"
	case p.MaxWait > 0:
		text = "it may wait up to " + p.MaxWait.String()
	case p.Protect != nil && !p.Protect.Shadow:
		text = "it may wait briefly for the backend"
	default:
		return "no request waits, because the policy has no max_wait"
	}
	var by []string
	for _, part := range p.queue.flow {
		if len(part.names) > 0 {
			by = append(by, strings.Join(part.names, "|"))
		}
	}
	if by == nil {
		return text
	}
	return text + "; requests take turns by " + strings.Join(by, ", ")
}

// standingText is "" if there is no order of tiers.
func (p *Policy) standingText(req *Request) string {
	order, s := p.queue.order, p.Standing(req)
	if len(order) == 0 {
		return ""
	}
	text := fmt.Sprintf("%s (%d of %d), weight %s", p.shown(TierAttribute, order[s.Tier]), s.Tier+1, len(order), strconv.FormatFloat(s.Weight, 'f', -1, 64))
	if p.value(req, TierAttribute) != order[s.Tier] {
		text = "not in the order, so it counts as " + text
	}
	if s.KeepBack > 0 {
		text += "; " + formatShare(s.KeepBack) + " is kept back for better tiers"
		if !s.Shared {
			text += " if they use the same key"
		}
	}
	return text
}

// text is "" for nil.
func (by *Protection) text() string {
	if by == nil {
		return ""
	}
	text := "learns how many reserved requests the backend takes at once"
	if by.Errors > 0 {
		text += ", errors " + formatShare(by.Errors)
	}
	if by.Breaker > 0 {
		text += ", breaker " + formatShare(by.Breaker)
	}
	return text
}
