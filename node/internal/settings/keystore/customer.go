package keystore

import (
	"context"

	"github.com/drossel-dev/drossel/bucket"
	"github.com/drossel-dev/drossel/bucket/policy"
	"github.com/drossel-dev/drossel/node/internal/cluster"
)

// customerSpace is the policy name of customer records, which are stored like API keys. Their parts are
// the ID, the tier, and two bytes: the billing day and the flags.
const customerSpace = " customers"

const (
	customerParts = 3
	suspendedFlag = 1
)

// CustomerID returns the ID under which a customer's record is stored.
func CustomerID(cl *cluster.Cluster, customer string) bucket.ID {
	var buf [128]byte
	return cl.BucketID(policy.AppendCustomerID(buf[:0], customer))
}

// CustomerText returns the text of a record's entry.
func CustomerText(id bucket.ID, c *policy.Customer) string {
	var flags byte
	if c.Suspended {
		flags = suspendedFlag
	}
	parts := []string{c.ID, c.Tier, string([]byte{byte(c.BillingDay), flags})}
	return string(appendName(nil, id, &policy.ListedKey{Policy: customerSpace, Parts: parts}))
}

// ReadCustomer decodes the text of a record's entry. It returns nil for the empty text.
func ReadCustomer(text string) (*policy.Customer, error) {
	if text == "" {
		return nil, nil
	}
	_, name, err := readName(text)
	if err != nil {
		return nil, err
	}
	if name.Policy != customerSpace || len(name.Parts) < customerParts {
		return nil, errName
	}
	if len(name.Parts[2]) < 2 || name.Parts[2][0] > 31 {
		return nil, errName
	}
	day, flags := name.Parts[2][0], name.Parts[2][1]
	return &policy.Customer{
		ID: name.Parts[0], Tier: name.Parts[1], BillingDay: int(day), Suspended: flags&suspendedFlag != 0,
	}, nil
}

// ListCustomers returns a page of the records whose IDs start with q.Prefix.
func (s *Settings) ListCustomers(ctx context.Context, q policy.KeyQuery) (policy.CustomerPage, error) {
	q.Policy = customerSpace
	names, err := s.List(ctx, q)
	page := policy.CustomerPage{Customers: []policy.Customer{}, Next: names.Next}
	for _, name := range names.Keys {
		c, err := ReadCustomer(name.Text)
		if err != nil {
			return page, err
		}
		page.Customers = append(page.Customers, *c)
	}
	return page, err
}
