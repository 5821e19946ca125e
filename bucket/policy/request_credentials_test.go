package policy

import "testing"

func TestCredentialsAreHiddenButKeepTheirKey(t *testing.T) {
	set, err := Parse("limits.yaml", []byte("{version: 1, policies: {api: {key: [user, route], limits: {requests: 1/s}}}}"))
	if err != nil {
		t.Fatal(err)
	}
	p, _ := set.Policy("api")
	for _, c := range []struct {
		user, secrets string
		hidden        bool
	}{
		{"Bearer 0123456789abcdef", "", true},
		{"basic YW5uOnNlY3JldA==", "", true},
		{"eyJhbGciOiJub25lIn0.e30.x", "", true},
		{"drk_0123456789abcdef", "", true},
		{"anything", "session,user", true},
		{"anything", "session", false},
		{"Basic Industries", "", false},
		{"Bearer Bonds and Sons", "", false},
	} {
		req := &Request{Attributes: map[string]string{"user": c.user, "route": "/a", secretsAttribute: c.secrets}}
		text, public := c.user+"|/a", c.user
		if selector, _ := p.Selectors(req); selector != text {
			t.Errorf("%+v selects the override %q", c, selector)
		}
		if c.hidden {
			text, public = "...|/a", ""
		}
		if p.KeyText(req) != text || p.Public(req, "user") != public || p.Listed(req).Parts[0] != public {
			t.Errorf("%+v is shown as %q, %q and %v", c, p.KeyText(req), p.Public(req, "user"), p.Listed(req))
		}
	}
}
