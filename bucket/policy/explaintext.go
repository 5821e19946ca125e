package policy

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
)

func (p *Policy) whenText() string {
	if len(p.when) == 0 {
		return "for every request"
	}
	return "when " + p.when.String()
}

// whyNot explains why the policy does not match req.
func (p *Policy) whyNot(req *Request) string {
	if p.countsInvalidKeys {
		return "it counts only invalid API keys and requests that name it"
	}
	if p.IsOnlyNamed() {
		return "it applies only to its redis_keys and to requests that name it"
	}
	if why := p.when.whyNot(nil, req); why != "" {
		return fmt.Sprintf("it requires %s, but %s", p.when, why)
	}
	return "it excludes requests with " + p.not[max(firstMatch(p.not, nil, req), 0)].String()
}

// String formats the condition as YAML, hiding secret values.
func (c condition) String() string {
	var all []string
	for i := range c {
		t := &c[i]
		switch values := t.texts(); {
		case t.absent:
			all = append(all, t.attribute+": absent")
		case len(values) == 0:
			all = append(all, t.attribute+": present")
		case t.secret:
			all = append(all, t.attribute+": a secret")
		case len(values) == 1:
			all = append(all, t.attribute+": "+values[0])
		default:
			const maxValues = 10
			text := strings.Join(values[:min(len(values), maxValues)], ", ")
			if len(values) > maxValues {
				text += fmt.Sprintf(" and %d more", len(values)-maxValues)
			}
			all = append(all, t.attribute+": ["+text+"]")
		}
	}
	return "{" + strings.Join(all, ", ") + "}"
}

// texts returns the test's patterns, sorted and quoted where necessary.
func (t *test) texts() (all []string) {
	for value := range t.values {
		all = append(all, value)
	}
	all = append(all, t.patterns...)
	for _, n := range t.networks {
		all = append(all, n.String())
	}
	for i, text := range all {
		if !isPlainText(text) || len(text) > MaxNameBytes {
			all[i] = quoted(text)
		}
	}
	slices.Sort(all)
	return all
}

// String formats the explanation on several lines: first the policies that apply, then the others.
func (x Explained) String() string {
	var b strings.Builder
	if x.APIKey != "" {
		fmt.Fprintf(&b, "API key: %s\n", x.APIKey)
	}
	if x.Customer != "" {
		fmt.Fprintf(&b, "Customer: %s\n", x.Customer)
	}
	if x.Exempt != "" {
		fmt.Fprintf(&b, "%s: nothing limits this request\n", x.Exempt)
	}
	applies := func(p ExplainedPolicy) bool { return p.Applies }
	switch {
	case len(x.Policies) == 0:
		b.WriteString("there are no policies: every request is admitted\n")
		return b.String()
	case x.Exempt != "":
		b.WriteString("without the exemption:\n")
	case !slices.ContainsFunc(x.Policies, applies):
		b.WriteString("no policy applies: this request is admitted\n")
	}
	for _, p := range x.Policies {
		if p.Applies {
			p.write(&b)
		}
	}
	for _, p := range x.Policies {
		if !p.Applies {
			fmt.Fprintf(&b, "%s does not apply: %s\n", p.Policy, p.Why)
			writeLimits(&b, p.Limits)
		}
	}
	return b.String()
}

// write formats a policy that applies.
func (p *ExplainedPolicy) write(b *strings.Builder) {
	fmt.Fprintf(b, "%s applies: %s\n", p.Policy, p.Why)
	if p.Breaker != "" {
		fmt.Fprintf(b, "  breaker denies the request: %s\n", p.Breaker)
	}
	if len(p.Limits) > 0 { // there are limits only if the key was valid
		key := p.Key
		if key == "" {
			key = "none, one bucket for all"
		}
		fmt.Fprintf(b, "  key     %s\n  limits  %s\n", key, p.Variant)
		writeLimits(b, p.Limits)
		if p.CostAfter {
			b.WriteString("  cost    is charged after the request ends, even beyond the limit\n")
		}
	}
	for _, row := range [][2]string{{"queue", p.Queue}, {"tier", p.Tier}, {"protect", p.Protect}, {"denial", p.Ban}} {
		if row[1] != "" {
			fmt.Fprintf(b, "  %-7s %s\n", row[0], row[1])
		}
	}
	if len(p.With) > 0 {
		fmt.Fprintf(b, "  with    %s\n", strings.Join(p.With, ", "))
	}
}

func writeLimits(b *strings.Builder, limits []ExplainedLimit) {
	for _, l := range limits {
		fmt.Fprintf(b, "    %s: %s, takes %s", l.Name, l.Limit, l.takes())
		if l.Shadow {
			b.WriteString(", in shadow mode")
		}
		if l.Why != "" {
			fmt.Fprintf(b, ": %s", l.Why)
		}
		b.WriteByte('\n')
	}
}

// takes formats the request's cost with its unit.
func (l *ExplainedLimit) takes() string {
	switch {
	case l.Cost == 0:
		return "nothing"
	case l.Price != "":
		return l.Price + " " + l.Unit
	case l.Cost == 1 && l.Unit == Requests:
		return "1 request"
	}
	return fmt.Sprintf("%d %s", l.Cost, l.Unit)
}

// explainQueue fills in the queue fields of x for the variant p.
func (p *Policy) explainQueue(req *Request, x *ExplainedPolicy) {
	if !p.HasQueue() {
		return
	}
	x.Queue = p.queueText()
	x.Tier = p.standingText(req)
	x.Protect = p.Protect.text()
}

func (p *Policy) queueText() string {
	var text string
	switch {
	case !p.enforcedRates.HasQueue() && !p.enforcedSlots.HasQueue():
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

// standingText describes the request's Standing, or returns "" if the set does not rank tiers.
func (p *Policy) standingText(req *Request) string {
	order, s := p.queue.order, p.Standing(req)
	if len(order) == 0 {
		return ""
	}
	text := fmt.Sprintf("%s (%d of %d), weight %s",
		p.display(TierAttribute, order[s.Tier]), s.Tier+1, len(order), strconv.FormatFloat(s.Weight, 'f', -1, 64))
	if p.value(req, TierAttribute) != order[s.Tier] {
		text = "not listed in tiers, so it counts as " + text
	}
	if s.KeepBack > 0 {
		text += "; " + formatShare(s.KeepBack) + " is reserved for higher tiers"
		if !s.Shared {
			text += " if they use the same key"
		}
	}
	return text
}

// text describes the protection, or returns "" if p is nil.
func (p *Protection) text() string {
	if p == nil {
		return ""
	}
	text := "learns how many concurrent reservations the backend can handle"
	if p.Errors > 0 {
		text += ", errors " + formatShare(p.Errors)
	}
	if p.Breaker > 0 {
		text += ", breaker " + formatShare(p.Breaker)
	}
	return text
}
