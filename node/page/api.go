package page

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"strings"
	"sync/atomic"
	"time"

	"github.com/drossel-dev/drossel/bucket/policy"
	"github.com/drossel-dev/drossel/node"
	"github.com/drossel-dev/drossel/transport/access"
)

// api answers what the page asks.
type api struct {
	node   *node.Node
	shared shared
	nodes  atomic.Int64 // in the last overview
}

// lasts is how long an overview is shared: just under a second, and longer in a cluster of more than 45 nodes.
func (a *api) lasts() time.Duration {
	return time.Duration(max(a.nodes.Load(), 45)) * 20 * time.Millisecond
}

func (a *api) overview(r *http.Request) ([]byte, error) {
	name, hide := r.URL.Query().Get("policy"), r.URL.Query().Has("hide")
	if _, err := a.node.Policies().Policy(name); name != "" && err != nil {
		return nil, err
	}
	return a.shared.get(fmt.Sprint("overview ", hide, " ", name), a.lasts(), func() ([]byte, error) {
		o, err := a.node.Overview(context.WithoutCancel(r.Context()), name)
		if err != nil {
			return nil, err
		}
		if a.nodes.Store(int64(len(o.Nodes))); hide {
			o = o.WithoutKeys()
		}
		return json.Marshal(o)
	})
}

// shownLeases is of how many keys the page shows who holds their tokens.
const shownLeases = 8

func (a *api) leases(r *http.Request) ([]byte, error) {
	return a.shared.get("leases", 5*a.lasts(), func() ([]byte, error) {
		groups := a.node.Leases(context.WithoutCancel(r.Context())).Groups
		return json.Marshal(groups[:min(len(groups), shownLeases)])
	})
}

// why explains a denial by its ID, or the latest denial of a key. It is a POST, so that no key stands in an address.
func (a *api) why(r *http.Request) ([]byte, error) {
	var in struct {
		Text string
		Hide bool
	}
	if err := readJSON(r, &in); err != nil {
		return nil, err
	}
	reason, err := a.find(r.Context(), strings.TrimSpace(in.Text))
	switch {
	case errors.Is(err, node.ErrUnknownDenial):
		return json.Marshal(map[string]string{"unknown": err.Error()})
	case err != nil:
		return nil, err
	case in.Hide:
		reason = reason.WithoutKeys()
	}
	return json.Marshal(struct {
		node.Reason
		Summary     string `json:"summary"`
		ForCustomer string `json:"for_customer"`
	}{reason, reason.Summary(), reason.ForCustomer()})
}

func (a *api) find(ctx context.Context, text string) (r node.Reason, err error) {
	var id policy.DenialID
	tenant := access.TenantOf(ctx)
	if err = id.UnmarshalText([]byte(text)); err == nil {
		r, err = a.node.Why(ctx, id, tenant)
	}
	if err == nil || tenant != "" {
		return r, err
	}
	id, noKey := a.node.LatestDenial(ctx, text) // a key of eight letters looks like an ID
	switch {
	case noKey == nil:
		return a.node.Why(ctx, id, "")
	case errors.Is(err, policy.ErrInvalid):
		return r, noKey
	}
	return r, err
}

// try says which policies are for a request, and whether it would pass now. It takes nothing.
func (a *api) try(r *http.Request) ([]byte, error) {
	var in struct {
		Policy     string
		Attributes map[string]string
		Costs      map[string]int64
	}
	if err := readJSON(r, &in); err != nil {
		return nil, err
	}
	req := policy.Request{Policy: in.Policy, Attributes: in.Attributes, Costs: in.Costs, CheckOnly: true}
	x, err := a.node.Explain(r.Context(), &req)
	if err != nil {
		return nil, err
	}
	d, err := a.node.Check(r.Context(), req)
	out := map[string]any{"explained": x, "decision": d}
	if err != nil {
		out["refused"] = err.Error()
	}
	return json.Marshal(out)
}
