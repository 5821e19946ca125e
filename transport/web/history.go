package web

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"strings"

	"github.com/drossel-dev/drossel/bucket/policy"
)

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
