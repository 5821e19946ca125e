package api

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"strings"
	"time"

	"github.com/drossel-dev/drossel/bucket/policy"
	"github.com/drossel-dev/drossel/transport/door"
	"github.com/drossel-dev/drossel/transport/web"
)

// Customers acts for customers by their ID, through the HTTP API of daemons. It is the remote form of
// node.Customers, which documents the methods. There is no fallback: a call that fails returns an error.
// All methods are safe for concurrent use.
type Customers struct {
	// URLs are the HTTP addresses of some nodes, or those of --admin, such as "http://127.0.0.1:7080". A call
	// goes to the next one if it was not applied, or is safe to repeat.
	URLs []string
	// Token is an access token with the role customers.
	Token string
	// HTTPClient sends the calls. The default has a timeout of 30 s.
	HTTPClient *http.Client
}

var defaultHTTPClient = &http.Client{Timeout: 30 * time.Second}

// Charge decides and bills a request of a customer. It sends Policy, Attributes, Cost, Costs and ID.
func (c Customers) Charge(ctx context.Context, id string, req policy.Request) (policy.Decision, error) {
	if req.Key != "" || req.Parts != nil || req.Limit != nil || req.User != nil || req.CheckOnly {
		return policy.Decision{}, fmt.Errorf("%w: omit Key, Parts, Limit, User and CheckOnly", policy.ErrInvalid)
	}
	body := map[string]any{
		"policy": req.Policy, "attributes": req.Attributes, "costs": req.Costs, "request_id": door.Text(req.ID),
	}
	if req.Cost != 0 {
		body["cost"] = req.Cost
	}
	action := "charge"
	if req.Refund {
		action = "refund"
		body["ago"] = req.Ago.String()
	}
	var out web.Decision
	err := c.post(ctx, httpCall{customerPath(id, action), body, &out, req.ID != ""})
	return decisionFromJSON(&out), err
}

// Refund returns the cost of a check or a charge to a customer. It also sends Ago.
func (c Customers) Refund(ctx context.Context, id string, req policy.Request) (policy.Decision, error) {
	req.Refund = true
	return c.Charge(ctx, id, req)
}

// Erase removes a customer's record, API keys, overrides, credits and usage. It returns what may remain
// elsewhere, such as in backups.
func (c Customers) Erase(ctx context.Context, id string) (stays []string, err error) {
	var out struct{ Stays []string }
	err = c.post(ctx, httpCall{path: customerPath(id, "erase"), in: struct{}{}, out: &out, idempotent: true})
	return out.Stays, err
}

// RotateKey replaces an API key by a new one with the same settings. The old key works for grace.
func (c Customers) RotateKey(
	ctx context.Context, hash policy.KeyHash, grace time.Duration,
) (secret string, r policy.APIKeyResult) {
	var out struct {
		Secret, Warning string
		Key             policy.APIKey
	}
	body := map[string]string{"grace": grace.String()}
	r.Err = c.post(ctx, httpCall{path: "/v1/api-keys/" + hash.String() + "/rotate", in: body, out: &out})
	r.Key = out.Key
	r.Warning = out.Warning
	return out.Secret, r
}

// customerPath also escapes dots, so that the ID ".." cannot select another route.
func customerPath(id, action string) string {
	return "/v1/customers/" + strings.ReplaceAll(url.PathEscape(id), ".", "%2E") + "/" + action
}

type httpCall struct {
	path       string
	in, out    any
	idempotent bool
}

func (c Customers) post(ctx context.Context, call httpCall) error {
	body, err := json.Marshal(call.in)
	if err != nil {
		return err
	}
	err = fmt.Errorf("%w: URLs is empty: set the HTTP address of at least one node", ErrClientConfig)
	for _, base := range c.URLs {
		var unapplied bool
		unapplied, err = c.postTo(ctx, strings.TrimRight(base, "/")+call.path, body, call.out)
		mayRepeat := unapplied || call.idempotent
		if !mayRepeat || !errors.Is(err, policy.ErrUnavailable) {
			break
		}
	}
	return err
}

// postTo sends a call to one node. After an error, unapplied reports whether it has certainly had no effect.
func (c Customers) postTo(ctx context.Context, target string, body []byte, out any) (unapplied bool, err error) {
	req, err := http.NewRequestWithContext(ctx, http.MethodPost, target, bytes.NewReader(body))
	if err != nil {
		return true, fmt.Errorf("%w: want URLs such as http://127.0.0.1:7080: %w", ErrClientConfig, err)
	}
	req.Header.Set("Content-Type", "application/json")
	if c.Token != "" {
		req.Header.Set("Authorization", "Bearer "+strings.TrimSpace(c.Token))
	}
	res, err := cmp.Or(c.HTTPClient, defaultHTTPClient).Do(req)
	if err != nil {
		op, ok := errors.AsType[*net.OpError](err)
		return ok && op.Op == "dial", fmt.Errorf("%w: %w", policy.ErrUnavailable, err)
	}
	defer res.Body.Close()
	text, err := io.ReadAll(res.Body)
	if err != nil {
		return false, fmt.Errorf("%w: %w", policy.ErrUnavailable, err)
	}
	if res.StatusCode == http.StatusOK {
		return false, json.Unmarshal(text, out)
	}
	var failure struct{ Error web.Error }
	_ = json.Unmarshal(text, &failure) // the response of a proxy has only its status
	failure.Error.Message = cmp.Or(failure.Error.Message, res.Status)
	return failure.Error.Code == "unavailable", errorFromJSON(failure.Error)
}
