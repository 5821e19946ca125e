package policy

import (
	"cmp"
	"fmt"
	"slices"

	"go.yaml.in/yaml/v3"
)

// Customers enables customer records. A node looks up the Customer of each request after it has
// verified the API key, and before it selects any policy.
type Customers struct {
	// Attribute names the attribute that identifies a customer. Default: tenant.
	Attribute string
}

var customersGrammar = grammar{name: "customers", fields: []string{"attribute"}}

// customers reads the customers section, after attributes and api_keys.
func (r *reader) customers(n *yaml.Node) {
	const where = "customers: "
	r.Customers = new(Customers)
	m := r.mapping(n, where, customersGrammar)
	if m == nil {
		return
	}
	if v := m.values["attribute"]; v != nil && r.expectName(v, where+"attribute: ") {
		r.Customers.Attribute = v.Value
	}
	if problem := r.customersProblem(); problem != "" {
		r.errorf(n, "%s%s", where, problem)
	}
}

func (c *Customers) attribute() string {
	if c == nil {
		return ""
	}
	return cmp.Or(c.Attribute, tenantAttribute)
}

// customersProblem describes what is wrong with d.Customers, or returns "".
func (d *Definition) customersProblem() string {
	if d.Customers == nil {
		return ""
	}
	name := d.Customers.attribute()
	if problem := nameProblem(name); problem != "" {
		return "attribute: " + problem
	}
	kind := d.APIKeys.withDefaults().markSecret(d.Attributes)[name]
	if name == TierAttribute || kind.Hash || kind.isAddress() {
		return fmt.Sprintf("attribute: %s is a tier, a secret or an address: use one that names the customer, "+
			"such as tenant or user", name)
	}
	return ""
}

// CustomerAttribute returns the attribute that identifies customers, or "" if the set has no Customers.
func (s *Set) CustomerAttribute() string {
	if s == nil {
		return ""
	}
	return s.def.Customers.attribute()
}

// CustomerOf returns the ID of the request's customer, from its attributes or else from its explicit
// key. It returns "" if there is none, or if no record can have the ID.
func (s *Set) CustomerOf(req *Request) string {
	name := s.CustomerAttribute()
	if name == "" {
		return ""
	}
	if id := s.byName[req.Policy].value(req, name); len(id) <= maxIdentityBytes {
		return id
	}
	return ""
}

// UsesBillingDay reports whether any limit takes its billing day from requests.
func (s *Set) UsesBillingDay() bool {
	return s != nil && slices.ContainsFunc(s.sorted, func(p *Policy) bool {
		return slices.ContainsFunc(p.allVariants, (*Policy).StartsByRequest)
	})
}

// MayMatch reports whether a request can meet the policy's When, given the values of some of its
// attributes. p must belong to a Set.
func (p *Policy) MayMatch(known map[string]string) bool {
	for i := range p.when {
		if value, ok := known[p.when[i].attribute]; ok && !p.when[i].holds(value) {
			return false
		}
	}
	return !p.countsInvalidKeys
}
