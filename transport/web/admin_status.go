package web

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"time"

	"github.com/drossel-dev/drossel/bucket/policy"
	"github.com/drossel-dev/drossel/transport/access"
)

// health returns a handler that responds with 503 and the reason if ready fails, and otherwise with
// "ok" and the text of waits. Both functions may be nil.
func (s *server) health(ready func() error, waits func() string) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		if ready != nil {
			if err := ready(); err != nil {
				writeError(w, http.StatusServiceUnavailable, "unavailable", err.Error())
				return
			}
		}
		ok := struct {
			Status string `json:"status"`
			Waits  string `json:"waits,omitempty"`
		}{Status: "ok"}
		if waits != nil {
			ok.Waits = waits()
		}
		s.writeOK(w, r, ok)
	}
}

// view returns a handler that responds with the result of value.
func (s *server) view(value func() any) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) { s.writeOK(w, r, value()) }
}

// doctor serves GET /v1/doctor. No parameter lets a caller choose what is probed. Policies and charges are sent
// only on request, because generated clients may reject fields that they do not know.
func (s *server) doctor(plain, withPolicies, withCharges func(ctx context.Context) (any, error)) http.HandlerFunc {
	variants := []struct {
		parameter string
		examine   func(ctx context.Context) (any, error)
	}{{"policies", withPolicies}, {"charges", withCharges}}
	return func(w http.ResponseWriter, r *http.Request) {
		examine := plain
		for _, v := range variants {
			value := cmp.Or(r.URL.Query().Get(v.parameter), "false")
			isWanted, err := strconv.ParseBool(value)
			if err != nil {
				s.fail(w, r, fmt.Errorf("%w: %s is %.40q, want true or false", policy.ErrInvalid, v.parameter, value))
				return
			}
			if isWanted && v.examine != nil {
				examine = v.examine
			}
		}
		out, err := examine(r.Context())
		s.reply(w, r, out, err)
	}
}

// audit serves GET /v1/audit?after=TIME&most=NUMBER.
func (s *server) audit(read func(ctx context.Context, after time.Time, limit int) any) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		after := time.Time{}
		limit := 0
		err := error(nil)
		for name, values := range r.URL.Query() {
			value := values[len(values)-1]
			switch name {
			case "after":
				if after, err = time.Parse(time.RFC3339, value); err != nil {
					err = fmt.Errorf("%w: after is %.60q, want a time such as 2026-01-31T00:00:00Z",
						policy.ErrInvalid, value)
				}
			case "most":
				if limit, err = strconv.Atoi(value); err != nil || limit < 1 {
					err = fmt.Errorf("%w: most is %.40q, want a positive integer", policy.ErrInvalid, value)
				}
			default:
				err = fmt.Errorf("%w: unknown parameter %.40q: want after and most", policy.ErrInvalid, name)
			}
			if err != nil {
				s.fail(w, r, err)
				return
			}
		}
		s.writeOK(w, r, read(r.Context(), after, limit))
	}
}

// usage serves GET /v1/usage.
func (s *server) usage(lookup func(ctx context.Context, req policy.Request) (any, error)) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		req, ok := usageQuery(r.URL.RawQuery)
		if !ok {
			s.fail(w, r, fmt.Errorf("%w: want ?policy=NAME&key=KEY, with one key parameter per key part "+
				"and attr=NAME=VALUE for each attribute", policy.ErrInvalid))
			return
		}
		out, err := lookup(r.Context(), req)
		s.reply(w, r, out, err)
	}
}

// usageQuery parses the query of GET /v1/usage, and reports whether it is valid.
func usageQuery(text string) (req policy.Request, ok bool) {
	query, err := url.ParseQuery(text)
	req = policy.Request{Policy: query.Get("policy"), Parts: query["key"], Attributes: make(map[string]string)}
	ok = err == nil && req.Policy != ""
	for name := range query {
		ok = ok && (name == "policy" || name == "key" || name == "attr")
	}
	for _, a := range query["attr"] {
		name, value, found := strings.Cut(a, "=")
		req.Attributes[name], ok = value, ok && found
	}
	return req, ok
}

// why serves GET /v1/why. The tenant of the caller's access token overrides the tenant in the
// query.
func (s *server) why(lookup func(ctx context.Context, id policy.DenialID, tenant string) (any, error)) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		var id policy.DenialID
		query, err := filtersOf(r)
		if err != nil {
			s.fail(w, r, err)
			return
		}
		if err := id.UnmarshalText([]byte(cmp.Or(query.Get("id"), "missing"))); err != nil {
			s.fail(w, r, err)
			return
		}
		if query.Has("tenant") && query.Get("tenant") == "" { // an empty tenant would disable the filter
			writeError(w, http.StatusBadRequest, "invalid_argument",
				"tenant is empty: name a tenant or omit the parameter")
			return
		}
		out, err := lookup(r.Context(), id, cmp.Or(access.TenantOf(r.Context()), query.Get("tenant")))
		s.reply(w, r, out, err)
	}
}

// HistoryQuery has the parameters of GET /v1/usage/history. It converts to overview.HistoryQuery,
// which documents the fields.
type HistoryQuery struct {
	Policy      string
	From, Until string
	Subject     string
	By          []string
	Unusual     bool
}

// usageHistory serves GET /v1/usage/history.
func (s *server) usageHistory(report func(context.Context, HistoryQuery) (any, error)) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		q, err := historyQuery(r.URL.RawQuery)
		if err != nil {
			s.fail(w, r, fmt.Errorf("%w: %w", policy.ErrInvalid, err))
			return
		}
		out, err := report(r.Context(), q)
		s.reply(w, r, out, err)
	}
}

// historyQuery is strict, because ignoring an empty or misspelt subject would report all customers.
func historyQuery(text string) (q HistoryQuery, err error) {
	query, err := url.ParseQuery(text)
	single := map[string]*string{"policy": &q.Policy, "from": &q.From, "until": &q.Until, "subject": &q.Subject}
	for name, values := range query {
		switch {
		case name == "by":
			q.By = strings.Split(strings.Join(values, ","), ",")
		case name == "unusual":
			q.Unusual = values[0] == "true"
			if len(values) > 1 || (!q.Unusual && values[0] != "false") {
				return q, errors.New("unusual must be true or false")
			}
		case single[name] == nil:
			return q, fmt.Errorf("unknown parameter %.40q: want policy, from, until, subject, by or unusual", name)
		case len(values) > 1 || values[0] == "":
			return q, fmt.Errorf("%s is empty or repeated: want one value", name)
		default:
			*single[name] = values[0]
		}
	}
	return q, err
}
