package page

import (
	"cmp"
	"encoding/json"
	"errors"
	"maps"
	"net/http"
	"slices"
	"strconv"
	"time"

	"github.com/drossel-dev/drossel/bucket/policy"
	"github.com/drossel-dev/drossel/node/overview"
)

// maxUsageRows is the number of customers or models that the Usage view lists.
const maxUsageRows = 100

type usageView struct {
	Policies []string               `json:"policies"` // those that are metered
	Days     *overview.UsageHistory `json:"days,omitempty"`
	Unit     string                 `json:"unit,omitempty"`
	// Top has the customers, or one customer's models, with the most of Unit. More counts the others.
	Top  []overview.HistoryRow `json:"top,omitempty"`
	More int                   `json:"more,omitempty"`
	// Unusual has the unusual usage of yesterday and today, if the view includes today.
	Unusual []overview.HistoryRow `json:"unusual,omitempty"`
	// Refused is the reason why Top or Unusual is missing.
	Refused string `json:"refused,omitempty"`
}

// usage returns a policy's history by day, and by customer or model.
func (a *api) usage(r *http.Request) ([]byte, error) {
	var in struct{ Policy, From, Until, Subject, Unit string }
	if err := readJSON(r, &in); err != nil {
		return nil, err
	}
	v, set := usageView{Policies: []string{}}, a.node.Policies()
	for _, name := range set.Names() {
		if p, err := set.Policy(name); err == nil && p.Usage != nil {
			v.Policies = append(v.Policies, name)
			in.Policy = cmp.Or(in.Policy, name)
		}
	}
	if in.Policy == "" {
		return json.Marshal(v)
	}
	q := overview.HistoryQuery{Policy: in.Policy, From: in.From, Until: in.Until, Subject: in.Subject, By: []string{"day"}}
	days, err := a.node.UsageHistory(r.Context(), q)
	if err != nil {
		return nil, err
	}
	v.Days = &days
	for _, unit := range append([]string{in.Unit, policy.Price, policy.Requests}, slices.Sorted(maps.Keys(days.Total))...) {
		if days.Total[unit] != "" {
			v.Unit = cmp.Or(v.Unit, unit)
		}
	}
	q.By = []string{"subject"}
	if q.Subject != "" {
		q.By = []string{"model"}
	}
	top, err := a.node.UsageHistory(r.Context(), q)
	switch {
	case errors.Is(err, policy.ErrInvalid):
		v.Refused = err.Error()
	case err != nil:
		return nil, err
	case days.Complete:
		days.Complete, days.Missing = top.Complete, top.Missing
	}
	amount := func(row overview.HistoryRow) float64 {
		n, _ := strconv.ParseFloat(cmp.Or(row.Usage[v.Unit], "0"), 64) // amounts are decimals
		return n
	}
	slices.SortFunc(top.Rows, func(a, b overview.HistoryRow) int {
		return cmp.Or(cmp.Compare(amount(b), amount(a)), cmp.Compare(a.Subject, b.Subject))
	})
	v.Top = top.Rows[:min(len(top.Rows), maxUsageRows)]
	v.More = len(top.Rows) - len(v.Top)
	if days.Until > time.Now().UTC().Format(time.DateOnly) {
		unusual, err := a.node.UsageHistory(r.Context(), overview.HistoryQuery{Policy: q.Policy, Subject: q.Subject, Unusual: true})
		if err != nil {
			v.Refused = cmp.Or(v.Refused, "unusual usage is unknown: "+err.Error())
		}
		slices.SortStableFunc(unusual.Rows, func(a, b overview.HistoryRow) int { return cmp.Compare(amount(b), amount(a)) })
		v.Unusual = unusual.Rows[:min(len(unusual.Rows), maxUsageRows)]
	}
	return json.Marshal(v)
}
