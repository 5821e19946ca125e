package policy

import (
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
)

// Explained describes which policies of a set apply to a request, and why.
type Explained struct {
	// Exempt describes the condition that exempts the request from all limits, or is "".
	Exempt string `json:"exempt,omitempty"`
	// APIKey describes the effect of the request's API key, or is "" if the set has no APIKeys. If
	// the request is denied because of its key, Policies shows what would apply otherwise.
	APIKey string `json:"api_key,omitempty"`
	// Customer describes the record of the request's customer. Only a node fills it in.
	Customer string `json:"customer,omitempty"`
	// Policies lists all policies of the set, sorted by name. If the request names a policy, it
	// lists only that one and those linked by With. For an exempt request it shows what would apply
	// otherwise.
	Policies []ExplainedPolicy `json:"policies"`
}

// ExplainedPolicy describes how one policy treats a request.
type ExplainedPolicy struct {
	Policy string `json:"policy"`
	// Applies reports whether the policy charges, denies or rejects the request, or admits it as
	// unlimited. Why gives the reason in either case.
	Applies bool   `json:"applies"`
	Why     string `json:"why"`
	// Key is the key in displayable form. Variant names the source of the limits: the policy, a
	// tier or an override.
	Key     string           `json:"key,omitempty"`
	Variant string           `json:"variant,omitempty"`
	Limits  []ExplainedLimit `json:"limits,omitempty"`
	// With lists the policies that are decided together with this one.
	With []string `json:"with,omitempty"`
	// ReplacesCode reports that the policy replaces a limit in code of its name. Only a node fills it in.
	ReplacesCode bool `json:"replaces_code,omitempty"`
	// CostAfter is Policy.CostAfter.
	CostAfter bool `json:"cost_after,omitempty"`
	// Queue describes how the request waits, Tier its Standing, and Protect the backend protection.
	// Each is "" if it does not apply.
	Queue   string `json:"queue,omitempty"`
	Tier    string `json:"tier,omitempty"`
	Protect string `json:"protect,omitempty"`
	// Ban describes the policy's block_for.
	Ban string `json:"ban,omitempty"`
	// Breaker describes when, why and by whom the policy's circuit breaker was opened, or is "" if
	// it is closed. Only a node fills it in.
	Breaker string `json:"breaker,omitempty"`
}

// ExplainedLimit describes how one limit treats a request.
type ExplainedLimit struct {
	Name  string `json:"name"`
	Limit string `json:"limit"` // in the terms of the policy file
	Unit  string `json:"unit"`
	// Cost is what the request consumes. If the limit's condition does not match, it is 0 and Why
	// explains that. For the unit Price it is in billionths of the currency, and the field Price
	// has the same amount as a decimal number.
	Cost   int64  `json:"cost"`
	Price  string `json:"price,omitempty"`
	Why    string `json:"why,omitempty"`
	Shadow bool   `json:"shadow,omitempty"`
}

// Explain describes which policies decide a request, and why the others do not. It never shows the
// value of a secret attribute. The error wraps ErrUnknownPolicy if the named policy does not exist,
// and ErrInvalid if the request has an explicit key but names no policy.
func (s *Set) Explain(req *Request) (x Explained, err error) { return s.ExplainWith(req, nil) }

// A Store looks up the stored override of a key, given as Policy.AppendKey encodes it. It returns
// text for Policy.Stored, or "" if there is no override.
type Store func(key []byte) (text string, err error)

// ExplainWith is like Explain, but also considers stored overrides. store may be nil.
func (s *Set) ExplainWith(req *Request, store Store) (x Explained, err error) {
	return s.ExplainAll(req, store, nil)
}

// ExplainAll is like ExplainWith, but also looks up API keys that the set does not list. find may
// be nil.
func (s *Set) ExplainAll(req *Request, store Store, find FindKey) (x Explained, err error) {
	return s.ExplainCustomer(req, store, find, nil)
}

// ExplainCustomer is like ExplainAll, but also applies the customer's record. lookUp returns nil if
// there is none, and may be nil.
func (s *Set) ExplainCustomer(
	req *Request, store Store, find FindKey, lookUp func(id string) (*Customer, error),
) (x Explained, err error) {
	if s == nil {
		s = new(Set)
	}
	req, x.APIKey = s.explainKey(req, find)
	if id := s.CustomerOf(req); id != "" && lookUp != nil {
		record, err := lookUp(id)
		if err != nil {
			return x, err
		}
		req = new(*req)
		req.ApplyCustomer(record)
		x.Customer = quoted(id) + ", no record"
		if record != nil {
			x.Customer = strings.TrimSuffix(quoted(id)+", "+record.Summary(), ", ")
		}
	}
	if i := firstMatch(s.exempt, nil, req); i >= 0 {
		x.Exempt = fmt.Sprintf("exempt %d (%s)", i+1, s.exempt[i])
	}
	if req.Policy != "" {
		p, err := s.Policy(req.Policy)
		if err != nil {
			return x, err
		}
		x.Policies = append(x.Policies, p.explain(req, "named by the request", store))
		other := p.Besides(req)
		for _, name := range p.with {
			x.Policies = append(x.Policies, s.byName[name].explain(&other, "decided with "+p.Name, store))
		}
		return x, nil
	}
	matched, err := s.Match(req, nil)
	if err != nil {
		return x, err
	}
	applies := map[string]string{}
	for _, p := range matched {
		applies[p.Name] = p.whenText()
	}
	replaced := map[string]string{}
	for _, p := range matched {
		for _, name := range p.Replaced(req) {
			if applies[name] != "" && replaced[name] == "" {
				replaced[name] = fmt.Sprintf("%s, but %s replaces it", applies[name], p.Name)
			}
		}
	}
	for name := range replaced {
		delete(applies, name)
	}
	for _, p := range matched {
		if replaced[p.Name] != "" {
			continue
		}
		for _, name := range p.with {
			if applies[name] == "" {
				applies[name] = "decided with " + p.Name
			}
		}
	}
	for _, p := range s.sorted {
		if why := applies[p.Name]; why != "" {
			x.Policies = append(x.Policies, p.explain(req, why, store))
		} else {
			why := replaced[p.Name]
			if why == "" {
				why = p.whyNot(req)
			}
			x.Policies = append(x.Policies, ExplainedPolicy{Policy: p.Name, Why: why})
		}
	}
	return x, nil
}

// explain describes how p treats a request that selects it. why is the reason for the selection.
func (p *Policy) explain(req *Request, why string, store Store) ExplainedPolicy {
	v := p.For(req)
	x := ExplainedPolicy{Policy: p.Name, Applies: true, Why: why, Variant: v.label, With: p.with, CostAfter: p.CostAfter}
	key, err := p.AppendKey(nil, req)
	if err == nil {
		x.Key = p.KeyText(req)
		if !v.Unlimited && store != nil {
			v, x.Variant, why = p.explainStored(v, key, store, why)
			x.Why = why
		}
	}
	switch {
	case v.Unlimited: // even if the key is missing or invalid
		x.Why = why + ", and unlimited"
		if v != p {
			x.Why += " by " + v.label
		}
		return x
	case !v.Applies(req):
		x.Applies, x.Why = false, why+", but none of its limits matches this request"
	case errors.Is(err, ErrMissingKey):
		x.Applies, x.Why = v.explainMissingKey(req, why)
		return x
	case err != nil:
		x.Why = fmt.Sprintf("%s, but %v", why, err)
		return x
	}
	v.explainQueue(req, &x)
	x.Ban = p.BanText()
	cost, each, err := v.Costs(req)
	if err != nil {
		x.Why = fmt.Sprintf("%s, but %v", why, err)
	}
	for i, l := range v.Limits {
		if v.Lacks(i) {
			continue
		}
		e := ExplainedLimit{Name: l.Name, Limit: v.LimitText(i), Unit: unitOf(l.Unit), Cost: cost, Shadow: l.Shadow}
		if each != nil {
			e.Cost = each[i]
		}
		if v.IsPrice(i) {
			e.Price = formatMoney(e.Cost)
		}
		if v.limitConditions != nil {
			if not := v.limitConditions[i].whyNot(p, req); not != "" {
				e.Why = fmt.Sprintf("it requires %s, but %s", v.limitConditions[i], not)
			}
		}
		x.Limits = append(x.Limits, e)
	}
	return x
}

// explainStored applies the key's stored override to the variant v, keeping v's shadow limits. It
// returns the resulting variant, its label, and why with any failure appended.
func (p *Policy) explainStored(v *Policy, key []byte, store Store, why string) (_ *Policy, variant, reason string) {
	text, err := store(key)
	switch {
	case err != nil:
		return v, v.label, fmt.Sprintf("%s, unless the key has an override, which could not be read: %v", why, err)
	case text == "":
		return v, v.label, why
	}
	w := p.withPlan(Plan{})
	rates, err := p.StoredFor(text, v.Enforced())
	if err == nil {
		var slots *Policy
		slots, err = p.StoredInFlight(text, v.InFlight())
		w.Limits = append(rates.ownLimits(), slots.ownLimits()...)
	}
	if err != nil {
		return v, v.label, fmt.Sprintf("%s; the key has an override, which has no effect: %v", why, err)
	}
	label := "per-key override: " + text
	for _, l := range v.Limits {
		if l.Shadow {
			w.Limits = append(w.Limits, l)
		}
	}
	w.Unlimited, w.label = len(w.Limits) == 0, label
	w.compileLimits()
	return w, label, why
}

// explainMissingKey describes what happens to a request with an incomplete key, and reports whether
// the policy affects it.
func (p *Policy) explainMissingKey(req *Request, why string) (applies bool, text string) {
	lacks := fmt.Sprintf("%s, but the request is missing part of the key (%s): ", why, strings.Join(p.Key, ", "))
	applies = slices.ContainsFunc([]*Policy{p.Enforced(), p.InFlight()}, func(part *Policy) bool {
		return part != nil && part.Applies(req)
	})
	switch {
	case p.OnMissing == MissingRefuse:
		return true, lacks + "it is rejected as invalid"
	case p.OnMissing == MissingSkip:
		return false, lacks + "the policy is skipped (on_missing: skip)"
	case !applies:
		return false, lacks + "the policy is skipped, because it is in shadow mode"
	}
	return true, lacks + "it is denied (on_missing: deny)"
}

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
	if p.tierOf(req) != order[s.Tier] {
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
