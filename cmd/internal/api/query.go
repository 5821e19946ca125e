package api

import (
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"

	"github.com/drossel-dev/drossel/bucket/policy"
)

// filtersOf parses a request's query. URL.Query would drop a malformed filter, and so select the data of
// other customers.
func filtersOf(r *http.Request) (url.Values, error) {
	query, err := url.ParseQuery(r.URL.RawQuery)
	if err != nil {
		return nil, invalid("malformed query: percent-encode its values")
	}
	return query, nil
}

// pageQuery parses the query of a list that has the given filters.
func pageQuery(r *http.Request, filters ...string) (q policy.KeyQuery, err error) {
	query, err := filtersOf(r)
	identifiers := map[string]*string{"policy": &q.Policy, "tenant": &q.Tenant, "user": &q.User}
	for name, values := range query {
		switch value := values[len(values)-1]; {
		case name == "after":
			q.After = value
		case name == "most":
			if q.Most, err = strconv.Atoi(value); err != nil || q.Most < 1 {
				return q, invalid("most is %.40q, want 1 to %d", value, policy.MaxListed)
			}
		case !slices.Contains(filters, name):
			return q, invalid("unknown parameter %.40q: want %s, after and most", name, strings.Join(filters, ", "))
		case name == "hash":
			q.Hash = new(policy.KeyHash)
			if *q.Hash, err = parseHash(value); err != nil {
				return q, err
			}
		case identifiers[name] == nil:
			q.Prefix = value
		case value == "": // it would select everything
			return q, invalid("%s is empty: give a name, or omit the parameter to select all", name)
		default:
			*identifiers[name] = value
		}
	}
	return q, err
}
