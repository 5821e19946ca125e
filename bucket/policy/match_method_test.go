package policy_test

import (
	"strings"
	"testing"

	"github.com/drossel-dev/drossel/bucket/policy"
)

// TestHeadCountsAsGet: HEAD runs the handler of GET, so it must not escape a limit of GET.
func TestHeadCountsAsGet(t *testing.T) {
	s := read(t, `version: 1
exempt: [{method: GET, route: /free}]
policies:
  all: {key: [], limits: [{rate: 1/s}]}
  get: {when: {method: GET}, key: [], limits: [{rate: 1/s}]}
  head: {when: {method: HEAD}, key: [], limits: [{rate: 1/s}]}
  list: {when: {method: [POST, GET, HEAD]}, key: [], limits: [{rate: 1/s}]}
  only: {when: {method: GET, not: {method: HEAD}}, key: [], limits: [{rate: 1/s}]}
  other: {when: {not: {method: GET}}, key: [], limits: [{rate: 1/s}]}
  prefix: {when: {method: "G*"}, key: [], limits: [{rate: 1/s}]}
  roomy: {when: {method: GET}, key: [], limits: [{rate: 9/s}], replaces: [all]}
`)
	request := func(method string) *policy.Request {
		return &policy.Request{Attributes: map[string]string{"method": method, "route": "/free"}}
	}
	for method, want := range map[string]string{
		"GET":  "all get list only prefix roomy",
		"HEAD": "all get head list other prefix roomy",
		"POST": "all list other",
	} {
		matched, err := s.Match(request(method), nil)
		var names []string
		for _, p := range matched {
			names = append(names, p.Name)
		}
		if got := strings.Join(names, " "); err != nil || got != want {
			t.Errorf("%s matches %q, %v, want %q", method, got, err, want)
		}
		roomy, _ := s.Policy("roomy")
		exempt, replaces := s.Exempt(request(method)), roomy.Replaced(request(method)) != nil
		if want := method == "GET"; exempt != want || replaces != want {
			t.Errorf("%s: exempt %v, replaces %v, want %v", method, exempt, replaces, want)
		}
	}

	s = read(t, `version: 1
policies:
  conditional: {key: [], limits: [{rate: 10/s, when: {method: GET}}]}
  weighted: {key: [], cost: {by: method, weights: {GET: 5}}, limits: [{rate: 10/s}]}
  own: {key: [], cost: {by: method, weights: {GET: 5, HEAD: 2}}, limits: [{rate: 10/s}]}
`)
	for name, want := range map[string]int64{"conditional": 1, "weighted": 5, "own": 2} {
		p, _ := s.Policy(name)
		if cost, _, err := p.Costs(request("HEAD")); err != nil || cost != want {
			t.Errorf("HEAD costs policy %s %d, %v, want %d", name, cost, err, want)
		}
	}
}
