package policy

import "testing"

func TestCountsInFlight(t *testing.T) {
	set, err := Parse("limits.yaml", []byte(`version: 1
policies:
  chat: {when: {route: /chat}, key: [ip], limits: {in_flight: 3}}
  tried: {when: {route: /new}, key: [ip], limits: [{in_flight: 3, shadow: true}]}
  paid: {when: {route: /paid}, key: [ip], limits: [{rate: 1/s}], tiers: {few: {limits: [{name: few, in_flight: 3}]}}}
  with: {when: {route: /with}, key: [ip], limits: [{rate: 1/s}], with: [chat]}
  pages: {when: {route: /pages}, key: [ip], limits: [{rate: 1/s}]}
`))
	if err != nil {
		t.Fatal(err)
	}
	for name, want := range map[string]bool{"chat": true, "tried": true, "paid": true, "with": true, "pages": false, "unknown": false} {
		route := map[string]string{"tried": "/new"}[name]
		if route == "" {
			route = "/" + name
		}
		byRoute := Request{Attributes: map[string]string{"route": route, "ip": "192.0.2.1"}}
		if set.CountsInFlight(&Request{Policy: name}) != want || set.CountsInFlight(&byRoute) != want {
			t.Errorf("%s: want %v", name, want)
		}
	}
	if (*Set)(nil).CountsInFlight(new(Request)) {
		t.Error("nothing counts without policies")
	}
}
