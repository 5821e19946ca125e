package api

import (
	"cmp"
	"net/http"
	"net/url"
	"strings"

	"github.com/drossel-dev/drossel/bucket/policy"
	"github.com/drossel-dev/drossel/node"
	"github.com/drossel-dev/drossel/node/overview"
	"github.com/drossel-dev/drossel/transport/access"
	"github.com/drossel-dev/drossel/transport/web"
)

func (a *Admin) usageRoutes() []web.Route {
	return []web.Route{
		web.Get("/v1/usage", a.usage, access.Read, access.Customers),
		web.Get("/v1/usage/history", a.usageHistory, access.Read, access.Customers),
		web.Get("/v1/why", a.why, access.Read, access.Tenant),
		web.Post("/v1/keys/forget", maxOverride, a.forgetKey),
	}
}

func (a *Admin) usage(r *http.Request) (node.KeyUsage, error) {
	query, err := url.ParseQuery(r.URL.RawQuery)
	req := policy.Request{Policy: query.Get("policy"), Parts: query["key"], Attributes: make(map[string]string)}
	isValid := err == nil && req.Policy != ""
	for name := range query {
		isValid = isValid && (name == "policy" || name == "key" || name == "attr")
	}
	for _, attr := range query["attr"] {
		name, value, found := strings.Cut(attr, "=")
		req.Attributes[name], isValid = value, isValid && found
	}
	if !isValid {
		return node.KeyUsage{}, invalid("want ?policy=NAME&key=KEY, with one key parameter per key part " +
			"and attr=NAME=VALUE for each attribute")
	}
	return a.Node.Usage(r.Context(), req)
}

// usageHistory is strict, because ignoring an empty or misspelt subject would report all customers.
func (a *Admin) usageHistory(r *http.Request) (out overview.UsageHistory, err error) {
	var q overview.HistoryQuery
	query, err := url.ParseQuery(r.URL.RawQuery)
	single := map[string]*string{"policy": &q.Policy, "from": &q.From, "until": &q.Until, "subject": &q.Subject}
	for name, values := range query {
		switch {
		case name == "by":
			q.By = strings.Split(strings.Join(values, ","), ",")
		case name == "unusual":
			q.Unusual = values[0] == "true"
			if len(values) > 1 || (!q.Unusual && values[0] != "false") {
				return out, invalid("unusual must be true or false")
			}
		case single[name] == nil:
			return out, invalid("unknown parameter %.40q: want policy, from, until, subject, by or unusual", name)
		case len(values) > 1 || values[0] == "":
			return out, invalid("%s is empty or repeated: want one value", name)
		default:
			*single[name] = values[0]
		}
	}
	if err != nil {
		return out, invalid("%w", err)
	}
	return a.Node.UsageHistory(r.Context(), q)
}

// why lets the tenant of the caller's access token override the one in the query.
func (a *Admin) why(r *http.Request) (out node.Reason, err error) {
	query, err := filtersOf(r)
	if err != nil {
		return out, err
	}
	var id policy.DenialID
	if err := id.UnmarshalText([]byte(cmp.Or(query.Get("id"), "missing"))); err != nil {
		return out, err
	}
	if query.Has("tenant") && query.Get("tenant") == "" { // an empty tenant would disable the filter
		return out, policy.ErrorFromText(policy.ErrInvalid, "tenant is empty: name a tenant or omit the parameter")
	}
	return a.Node.Why(r.Context(), id, cmp.Or(access.TenantOf(r.Context()), query.Get("tenant")))
}

// ForgetKeyRequest is the body of POST /v1/keys/forget. It converts to node.KeyToForget.
type ForgetKeyRequest struct {
	Policy     string   `json:"policy,omitempty"`
	Parts      []string `json:"parts,omitempty"`
	Attribute  string   `json:"attribute,omitempty"`
	Value      string   `json:"value,omitempty"`
	DryRun     bool     `json:"dry_run"`
	KeepCounts bool     `json:"keep_counts"`
}

func (a *Admin) forgetKey(r *http.Request, in *ForgetKeyRequest) (node.ForgottenKeys, error) {
	in.Parts = append([]string(nil), in.Parts...) // an empty list names no key
	return a.Node.ForgetKey(r.Context(), node.KeyToForget(*in))
}
