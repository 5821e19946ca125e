package api

import (
	"cmp"
	"context"
	"net/http"
	"strconv"

	"github.com/drossel-dev/drossel/bucket/policy"
	"github.com/drossel-dev/drossel/node"
	"github.com/drossel-dev/drossel/node/review"
	"github.com/drossel-dev/drossel/transport/access"
	"github.com/drossel-dev/drossel/transport/web"
)

const maxPolicyFile = 8 << 20 // allowing for JSON escapes

func (a *Admin) policyRoutes() []web.Route {
	return []web.Route{
		web.Get("/v1/policies", a.policies, access.Read),
		web.Get("/v1/policies/history", a.policyHistory, access.Read),
		web.Post("/v1/policies/explain", medium, a.explain, access.Read),
		web.Post("/v1/policies/apply", maxPolicyFile, a.apply),
		web.Post("/v1/policies/rollback", medium, a.rollback),
		web.Post("/v1/policies/withdraw", medium, a.withdraw),
	}
}

// PolicyResponse is the response to GET /v1/policies.
type PolicyResponse struct {
	node.PolicyStatus
	Node string `json:"node"`
	// Of is the policy revision that Text belongs to, or nil if the policies were not applied as one.
	Of   *node.Edition `json:"of,omitempty"`
	Text string        `json:"text"`
}

func (a *Admin) policies(r *http.Request) (out PolicyResponse, err error) {
	var number uint64
	if text := r.URL.Query().Get("number"); text != "" {
		if number, err = strconv.ParseUint(text, 10, 64); err != nil || number == 0 {
			return out, invalid("number is %.40q, want a revision number", text)
		}
	}
	out = PolicyResponse{PolicyStatus: a.Node.PolicyStatus(), Node: a.Node.Name(), Text: a.Node.Policies().Text()}
	if number == 0 && out.Edition == 0 {
		return out, nil
	}
	e, err := a.Node.Edition(number)
	out.Text, e.Text, out.Of = e.Text, "", &e
	return out, err
}

// HistoryResponse is the response to GET /v1/policies/history.
type HistoryResponse struct {
	Node     string         `json:"node"`
	Editions []node.Edition `json:"editions"`
}

func (a *Admin) policyHistory(*http.Request) (HistoryResponse, error) {
	return HistoryResponse{a.Node.Name(), a.Node.Editions()}, nil
}

func (a *Admin) explain(r *http.Request, in *web.Check) (policy.Explained, error) {
	req, err := in.Request()
	if err != nil {
		return policy.Explained{}, err
	}
	return a.Node.Explain(r.Context(), &req)
}

// ApplyRequest is the body of POST /v1/policies/apply.
type ApplyRequest struct {
	Name       string  `json:"name"`
	Text       *string `json:"text"`
	Force      bool    `json:"force"`
	RefuseLoss *string `json:"refuse_loss,omitempty"`
}

// lossCheck returns the context of r, with the check that the field refuse_loss selects.
func lossCheck(r *http.Request, refuseLoss *string) (context.Context, error) {
	switch refused := *cmp.Or(refuseLoss, new("settings")); refused {
	case "none":
		return r.Context(), nil
	case "usage", "settings":
		return policy.WithLossCheck(r.Context()), nil
	default:
		return nil, invalid(`refuse_loss is %.40q, want "none", "usage" or "settings"`, refused)
	}
}

func (a *Admin) apply(r *http.Request, in *ApplyRequest) (out node.Applied, err error) {
	name := cmp.Or(in.Name, "policies")
	ctx, err := lossCheck(r, in.RefuseLoss)
	if err != nil {
		return out, err
	}
	if in.Text == nil {
		return out, invalid(`text is missing: want {"name": FILENAME, "text": POLICIES}`)
	}
	if a.Diskless != nil {
		set, err := policy.Parse(name, []byte(*in.Text))
		if err != nil {
			return out, err
		}
		if err := a.Diskless(set); err != nil {
			return out, err
		}
	}
	if a.LacksWebhook {
		set, _ := policy.Parse(name, []byte(*in.Text)) // the node reports its errors
		if err := NeedsWebhook(a.Node.Policies(), set); err != nil {
			return out, err
		}
	}
	if in.Force {
		return a.Node.ApplyForced(ctx, name, *in.Text)
	}
	return a.Node.Apply(ctx, name, *in.Text)
}

// DataDirAdvice ends the errors for state that a daemon without a data directory refuses.
const DataDirAdvice = "which a restart of all nodes would lose: start each node with its own --data-dir DIR, " +
	"or with --data-dir none to accept that"

// NeedsDataDir returns an error if set has state that a node without a data directory must not accept.
func NeedsDataDir(set *policy.Set, hasUsageDir bool) error {
	if reason := review.NeedsDisk(set, hasUsageDir); reason != "" {
		return policy.ErrorFromText(policy.ErrInvalidPolicy, reason+", "+DataDirAdvice)
	}
	return nil
}

// RollbackRequest is the body of POST /v1/policies/rollback.
type RollbackRequest struct {
	Number int64 `json:"number"`
	Force  bool  `json:"force"`
}

func (a *Admin) rollback(r *http.Request, in *RollbackRequest) (node.Applied, error) {
	if in.Number < 0 {
		return node.Applied{}, invalid(`want {"number": REVISION}, or {} for the previous one`)
	}
	if in.Force {
		return a.Node.RollbackForced(r.Context(), uint64(in.Number))
	}
	return a.Node.Rollback(r.Context(), uint64(in.Number))
}

// WithdrawRequest is the body of POST /v1/policies/withdraw.
type WithdrawRequest struct {
	RefuseLoss *string `json:"refuse_loss,omitempty"`
}

func (a *Admin) withdraw(r *http.Request, in *WithdrawRequest) (node.Applied, error) {
	ctx, err := lossCheck(r, in.RefuseLoss)
	if err != nil {
		return node.Applied{}, err
	}
	return a.Node.Withdraw(ctx)
}
