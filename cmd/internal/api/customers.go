package api

import (
	"context"
	"encoding/json"
	"net/http"
	"slices"
	"strings"

	"github.com/drossel-dev/drossel/bucket/policy"
	"github.com/drossel-dev/drossel/node"
	"github.com/drossel-dev/drossel/node/overview"
	"github.com/drossel-dev/drossel/transport/access"
	"github.com/drossel-dev/drossel/transport/web"
)

func (a *Admin) customerRoutes() []web.Route {
	return []web.Route{
		web.Get("/v1/customers", a.customers, access.Read, access.Customers),
		web.Post("/v1/customers", maxBatch, a.setCustomers, access.Customers),
		web.Get("/v1/customers/{id}", a.customer, access.Read, access.Customers),
		web.Patch("/v1/customers/{id}", medium, a.updateCustomer, access.Customers),
		web.Delete("/v1/customers/{id}", a.removeCustomer, access.Customers),
		web.Post("/v1/customers/{id}/charge", medium, a.charge, access.Customers),
		web.Post("/v1/customers/{id}/refund", medium, a.refund, access.Customers),
		web.Post("/v1/customers/{id}/erase", tiny, a.eraseCustomer, access.Customers),
		web.Post("/v1/credits", medium, a.addCredits, access.Customers),
	}
}

func (a *Admin) customers(r *http.Request) (policy.CustomerPage, error) {
	q, err := pageQuery(r, "prefix")
	if err != nil {
		return policy.CustomerPage{}, err
	}
	return a.Node.Customers().List(r.Context(), q)
}

func (a *Admin) customer(r *http.Request) (out overview.Customer, err error) {
	id := r.PathValue("id")
	out, err = a.Node.Customers().Get(r.Context(), id)
	if err == nil && r.URL.Query().Get("spellings") == "true" {
		out.Spellings, err = a.spellings(r.Context(), id)
	}
	return out, err
}

// spellings searches for id as it is, without its spaces, and by its first word. So it misses a known ID that
// has a space within that word.
func (a *Admin) spellings(ctx context.Context, id string) ([]string, error) {
	joined := func(text string) string { return strings.Join(strings.Fields(text), "") }
	found, words := []string{}, strings.Fields(id)
	if len(words) == 0 {
		return found, nil
	}
	for _, text := range slices.Compact([]string{strings.Join(words, " "), joined(id), words[0]}) {
		matches, err := a.Node.Customers().Search(ctx, text)
		if err != nil {
			return nil, err
		}
		for _, m := range matches.Matches {
			if m.Customer && strings.EqualFold(joined(m.Name), joined(id)) && !slices.Contains(found, m.Name) {
				found = append(found, m.Name)
			}
		}
	}
	return found, nil
}

// CustomersRequest is the body of POST /v1/customers. Each item is a policy.CustomerChange.
type CustomersRequest struct {
	Customers []json.RawMessage `json:"customers"`
}

type changedCustomer struct {
	Customer policy.Customer `json:"customer"`
}

func (a *Admin) setCustomers(r *http.Request, in *CustomersRequest) (batchResponse, error) {
	if in.Customers == nil {
		return batchResponse{}, invalid(`want {"customers": [{"id", "tier", "billing_day", "suspended"}]}`)
	}
	asSent := func(c *policy.CustomerChange) (policy.CustomerChange, error) { return *c, nil }
	return applyBatch(a, r, "changing customers", in.Customers, asSent, func(changes []policy.CustomerChange) []itemResult {
		return a.changeCustomers(r.Context(), changes...)
	}), nil
}

type customerRequest struct {
	policy.CustomerChange `only:"tier billing_day suspended"`
}

func (a *Admin) updateCustomer(r *http.Request, in *customerRequest) (itemResult, error) {
	in.ID = r.PathValue("id")
	res := a.changeCustomers(r.Context(), in.CustomerChange)[0]
	return res, res.err
}

func (a *Admin) removeCustomer(r *http.Request) (itemResult, error) {
	return a.updateCustomer(r, &customerRequest{policy.CustomerChange{Remove: true}})
}

func (a *Admin) changeCustomers(ctx context.Context, changes ...policy.CustomerChange) []itemResult {
	if a.Diskless != nil && slices.ContainsFunc(changes, func(c policy.CustomerChange) bool { return !c.Remove }) {
		return slices.Repeat([]itemResult{{err: errNoDataDir}}, len(changes))
	}
	var gap string
	if a.SuspensionGap != nil {
		gap = a.SuspensionGap()
	}
	results := make([]itemResult, len(changes))
	for i, res := range a.Node.Customers().Change(ctx, changes...) {
		if gap != "" && changes[i].Apply(policy.Customer{}).Suspended {
			res.Warning = strings.TrimPrefix(res.Warning+"; "+gap, "; ")
		}
		results[i] = newItemResult(&res.KeyResult)
		results[i].changedCustomer = &changedCustomer{res.Customer}
	}
	return results
}

type chargeRequest struct {
	web.Check `only:"policy attributes cost costs request_id"`
}

func (a *Admin) charge(r *http.Request, in *chargeRequest) (web.Decision, error) {
	return decideFor(r, &in.Check, a.Node.Customers().Charge)
}

type refundRequest struct {
	web.Check `only:"policy attributes cost costs request_id ago"`
}

func (a *Admin) refund(r *http.Request, in *refundRequest) (web.Decision, error) {
	return decideFor(r, &in.Check, a.Node.Customers().Refund)
}

// decideFor decides a check for the customer in the path, without their API key.
func decideFor(
	r *http.Request, in *web.Check, decide func(context.Context, string, policy.Request) (policy.Decision, error),
) (web.Decision, error) {
	req, err := in.Request()
	if err != nil {
		return web.Decision{}, err
	}
	d, err := decide(r.Context(), r.PathValue("id"), req)
	return web.NewDecision(d), err
}

func (a *Admin) eraseCustomer(r *http.Request, _ *struct{}) (node.ForgottenKeys, error) {
	return a.Node.Customers().Erase(r.Context(), r.PathValue("id"))
}

// TopUpRequest is the body of POST /v1/credits.
type TopUpRequest struct {
	web.Check `only:"policy key key_base64 parts attributes"`
	Amount    web.Decimal `json:"amount"`
	ID        string      `json:"id"`
}

func (a *Admin) addCredits(r *http.Request, in *TopUpRequest) (policy.TopUpResult, error) {
	req, err := in.Request()
	if err != nil {
		return policy.TopUpResult{}, err
	}
	return a.Node.AddCredits(r.Context(), policy.TopUp{
		Policy: req.Policy, Parts: req.Parts, Attributes: req.Attributes, Amount: string(in.Amount), ID: in.ID,
	})
}
