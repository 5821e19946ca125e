package policy

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"go.yaml.in/yaml/v3"
)

// Usage configures how a policy's admitted requests are metered for billing. The zero value
// aggregates them per interval.
type Usage struct {
	// Name takes the place of the policy's name in usage events, whose type is NAME_UNIT.
	Name string
	// PerRequest emits events for each request instead of aggregating.
	PerRequest bool
	// Exact writes usage to disk before the request is admitted, so that a crash cannot lose it.
	// While writing fails, requests are denied.
	Exact bool
	// Subject is the attribute that identifies the customer. Default: the first part of the key.
	Subject string
	// Units lists the metered units. Default: Requests, all units that a request supplies, and
	// Price if the set has Prices.
	Units []string
}

var (
	usageGrammar = grammar{name: "usage", fields: []string{"per", "exact", "subject", "units", "name"}}
	usagePers    = []string{"minute", "request"}
)

// usage reads a policy's usage field: true, false or a mapping.
func (r *reader) usage(n *yaml.Node, where string) *Usage {
	u := new(Usage)
	if n.Kind == yaml.ScalarNode {
		if !r.boolean(n, where) {
			return nil
		}
		return u
	}
	m := r.mapping(n, where, usageGrammar)
	if m == nil {
		return nil
	}
	if v := m.values["per"]; v != nil {
		u.PerRequest = r.enum(v, where, "per", usagePers) == 1
	}
	if v := m.values["exact"]; v != nil {
		u.Exact = r.boolean(v, where+"exact: ")
	}
	if v := m.values["subject"]; v != nil && r.expectName(v, where+"subject: ") {
		if u.Subject = v.Value; u.Subject == "" {
			r.errorf(v, "%ssubject is empty: name an attribute, or remove the field", where)
		}
	}
	if v := m.values["name"]; v != nil && r.expectName(v, where+"name: ") {
		if u.Name = v.Value; u.Name == "" {
			r.errorf(v, "%sname is empty: write the name that usage events have, or remove the field", where)
		}
	}
	const wantUnits = "a list of units, such as [output_tokens]"
	if v := m.values["units"]; v != nil && r.expect(v, yaml.SequenceNode, where+"units: ", wantUnits) {
		for _, unit := range v.Content {
			if r.expectName(unit, where+"units: ") {
				u.Units = append(u.Units, unit.Value)
			}
		}
	}
	return u
}

// UsageName returns the name that the policy has in usage events.
func (p *Policy) UsageName() string {
	if p.Usage != nil && p.Usage.Name != "" {
		return p.Usage.Name
	}
	return p.Name
}

// usageProblem describes what is wrong with p.Usage, or returns "". p must belong to s.
func (s *Set) usageProblem(p *Policy) string {
	u := p.Usage
	if u == nil {
		return ""
	}
	if u.Name != "" {
		if problem := nameProblem(u.Name); problem != "" {
			return "usage: name: " + problem
		}
		for _, other := range s.sorted {
			if other != p && other.Usage != nil && (other.UsageName() == u.Name || other.StoredName() == u.Name) {
				return fmt.Sprintf("usage: policy %s also uses the name %s, and their bills cannot be told apart: "+
					"give one of them another name", quoted(other.Name), quoted(u.Name))
			}
		}
	}
	const want = "name the attribute that identifies the customer, as in usage: {subject: tenant}"
	names := []string{u.Subject}
	switch {
	case u.Subject != "":
	case len(p.Key) == 0:
		return "usage: the policy has no key: " + want
	default:
		names = strings.Split(p.Key[0], "|")
	}
	for _, name := range names {
		if problem := nameProblem(name); problem != "" {
			return "usage: subject: " + problem
		}
		if p.attrs[name].Hash {
			return fmt.Sprintf("usage: values of %s are secrets and must not appear in usage events: %s",
				quoted(name), want)
		}
	}
	for _, unit := range u.Units {
		if all := p.meterable(); !slices.Contains(all, unit) {
			return fmt.Sprintf("usage: units: unknown unit %s: want %s", quoted(unit), listed(all))
		}
	}
	return ""
}

func (p *Policy) meterable() []string {
	all := append([]string{Requests}, p.knownUnits...)
	if p.priced && !slices.Contains(all, Price) {
		all = append(all, Price)
	}
	return all
}

// prepareUsage computes p.metered and p.billsKey.
func (p *Policy) prepareUsage() {
	p.metered, p.billsKey = nil, false
	if p.Usage == nil {
		return
	}
	p.metered = slices.DeleteFunc(p.meterable(), func(unit string) bool {
		return len(p.Usage.Units) > 0 && !slices.Contains(p.Usage.Units, unit)
	})
	p.billsCredential = IsCredentialName(p.Usage.Subject)
	p.billsKey = len(p.parts) == 1 && !p.parts[0].address && !p.parts[0].credentials[0] && p.Usage.Subject == "" &&
		p.Weights.By == "" && !p.priced && slices.Contains(p.metered, Requests) &&
		p.parts[0].names[0] != TierAttribute && p.parts[0].names[0] != modelAttribute
}

// A Bill identifies the customer of a request, and the weight and prices that apply to it.
type Bill struct {
	Subject string
	Tier    string `json:",omitempty"`
	Model   string `json:",omitempty"`
	Weight  int64  `json:",omitempty"` // as in Terms
	Prices  uint32 `json:",omitempty"`
}

// UnknownSubject is the subject of requests that do not identify their customer.
const UnknownSubject = "unknown"

// BillsKey reports whether metering the request needs only its Key as the subject and its Cost in
// Requests. p must belong to a Set.
func (p *Policy) BillsKey(req *Request) bool {
	return p.billsKey && req.Key != "" && req.Parts == nil && req.Attributes == nil && req.Costs == nil && req.User == nil &&
		!p.parts[0].folds[0].mayChange(req.Key) && !hasCredentialForm(req.Key)
}

// Bill returns the request's bill. ok is false if the policy skips the request because its key is
// incomplete. p must belong to a Set and have Usage.
func (p *Policy) Bill(req *Request) (b Bill, ok bool) {
	if (p.OnMissing == MissingSkip || req.SkipMissing) && p.checkKey(req) != nil {
		return b, false
	}
	b.Subject = cmp.Or(p.subjectOf(req), UnknownSubject)
	b.Tier = p.Public(req, TierAttribute)
	b.Model = p.models.billed(p.Public(req, modelAttribute))
	if p.weigher != nil {
		b.Weight = p.weigher.weightOf(p, req)
	}
	if p.pricer != nil {
		b.Prices = p.pricer.list(p, req).name
	}
	return b, true
}

// subjectOf returns the subject of the request's bill, or "". That of a credential is its KeyHash.
func (p *Policy) subjectOf(req *Request) string {
	if name := p.Usage.Subject; name != "" {
		value := p.value(req, name)
		if value != "" && (p.billsCredential || req.billsByHash(name, value)) {
			return HashKey(value).String()
		}
		return value
	}
	part := &p.parts[0]
	switch value, alt := p.keyValue(req, 0); {
	case value == "":
		return ""
	case part.attrs[alt].isAddress():
		return part.attrs[alt].display(value)
	case part.credentials[alt] || req.billsByHash(part.names[alt], value):
		return HashKey(value).String()
	default:
		return part.folds[alt].of(value)
	}
}

// SubjectAttribute returns the attribute by which p is metered, or would be. It may list alternatives,
// as in "user|ip".
func (p *Policy) SubjectAttribute() string {
	switch {
	case p.Usage != nil && p.Usage.Subject != "":
		return p.Usage.Subject
	case len(p.Key) > 0:
		return p.Key[0]
	}
	return ""
}

// Public returns an attribute's value, or "" if it is a secret or a credential.
func (p *Policy) Public(req *Request, name string) string {
	if value := p.value(req, name); value != "" && !p.attrs[name].Hash && !req.IsCredential(value) {
		if name == TierAttribute {
			return spelledTier(p.tierNames, value)
		}
		return value
	}
	return ""
}

// MeteredUnits returns the units that the policy meters. The slice is shared. p must belong to a
// Set.
func (p *Policy) MeteredUnits() []string { return p.metered }

// BroughtUnits returns the units that a request may have in Costs, except Requests. p must belong
// to a Set.
func (p *Policy) BroughtUnits() []string {
	return slices.DeleteFunc(slices.Clone(p.knownUnits), func(unit string) bool { return unit == Price && p.priced })
}

// CheckCosts validates the request's costs, even if no limit applies to it. Errors are as in Costs.
func (p *Policy) CheckCosts(req *Request) error { return p.checkCosts(req) }

// Amount returns a request's usage in one unit, weighted and priced as for limits. money reports
// that the amount is in billionths of the currency.
func (p *Policy) Amount(b *Bill, unit string, requests int64, tokens map[string]int64) (amount int64, money bool) {
	used := func(unit string) int64 {
		if unit == Requests {
			return requests
		}
		return tokens[unit]
	}
	switch {
	case p.priced && unit == Price:
		amount, _ = p.pricer.named(b.Prices).sum(p.pricer.units, &Served{}, used)
		return amount, true
	case p.weigher != nil && p.weigher.unit == unit:
		return saturatingMul(used(unit), max(b.Weight, 1)), false
	}
	return used(unit), false
}

type estimateKey struct{}

// AsEstimate returns a context for Settle that marks the usage as an estimate, for example after an
// interrupted stream. Usage events carry the mark. In checks with SkipMissing, it marks the number of requests.
func AsEstimate(ctx context.Context) context.Context {
	return context.WithValue(ctx, estimateKey{}, true)
}

// IsEstimate reports whether ctx comes from AsEstimate.
func IsEstimate(ctx context.Context) bool { return ctx.Value(estimateKey{}) != nil }
