package server

import (
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/drossel-dev/drossel/cmd/internal/api"
	"github.com/drossel-dev/drossel/transport/access"
	"github.com/drossel-dev/drossel/transport/door"
)

func TestWebPagesAreRefused(t *testing.T) {
	o, n, ls := startNode(t, "--name=n1.corp.example", "--allowed-hosts=Limits.example:443,*.proxy.example")
	ls.markStarted()
	token, _, err := n.NewToken(t.Context(), access.Token{Name: "ops", Role: access.Admin}, false)
	if err != nil {
		t.Fatal(err)
	}
	o.access.anonymousRoles = []string{"check", "read"}
	loopback, exposed := ls.http.Handler, o.newHTTPServer(ls, n, nil, o.access.hook("0.0.0.0:7080")).Handler
	const foreign, page = "other.example:7080", "Origin: http://other.example:7080"
	for _, c := range []struct {
		exposed    bool
		call, host string
		headers    []string
		refused    bool
	}{
		{false, "GET /v1/limits", foreign, nil, true},
		{false, "GET /ui/api/overview", foreign, nil, true},
		{false, "GET /v1/limits", "localhost.other.example", nil, true},
		{false, "GET /v1/limits", "evilproxy.example", nil, true},
		{false, "POST /v1/tokens", foreign, []string{page, "Sec-Fetch-Site: same-origin"}, true},
		{false, "POST /v1/check", foreign, []string{page}, true},
		{false, "POST /v1/policies/withdraw", "127.0.0.1:7080", []string{page}, true},
		{false, "POST /v1/policies/withdraw", "127.0.0.1:7080", []string{"Origin: null"}, true},
		{false, "POST /v1/check", "localhost:7080", []string{"Origin: http://localhost:3000", "Sec-Fetch-Site: same-site"}, true},
		{true, "POST /v1/check", foreign, []string{page}, true},

		{false, "GET /v1/limits", foreign, []string{"Authorization: Bearer " + token}, false},
		{false, "GET /v1/limits", "[::1]:7080", nil, false},
		{false, "GET /v1/limits", "LOCALHOST.:7080", nil, false},
		{false, "GET /v1/limits", "drossel", nil, false},
		{false, "GET /v1/limits", "drossel.prod.svc.cluster.local:7080", nil, false},
		{false, "GET /v1/limits", "n1.corp.example:7080", nil, false},
		{false, "GET /v1/limits", "a.proxy.example", nil, false},
		{false, "POST /ui/api/try", "127.0.0.1:7080", []string{"Origin: http://127.0.0.1:7080"}, false},
		{false, "POST /ui/api/try", "127.0.0.1:7080", []string{"Origin: http://limits.example"}, false},
		{false, "GET /readyz", foreign, nil, false},
		{false, "POST /v1/check", foreign, nil, false},
		{true, "GET /metrics", foreign, nil, false},
		{true, "POST /ui/api/try", foreign, []string{page}, false},
	} {
		verb, path, _ := strings.Cut(c.call, " ")
		r, w := httptest.NewRequest(verb, path, strings.NewReader("{}")), httptest.NewRecorder()
		r.Host = c.host
		for _, h := range c.headers {
			name, value, _ := strings.Cut(h, ": ")
			r.Header.Set(name, value)
		}
		if c.exposed {
			exposed.ServeHTTP(w, r)
		} else {
			loopback.ServeHTTP(w, r)
		}
		if refused := w.Code == 403 && strings.Contains(w.Body.String(), "--allowed-hosts"); refused != c.refused {
			t.Errorf("%+v: status %d, %s", c, w.Code, w.Body)
		}
	}

	// A gateway passes on the Host and Origin of its clients.
	before := o.access.guard.Refused()
	caller := door.Caller{Method: "POST /v1/auth", Host: foreign, Header: func(string) []string { return []string{"http://a.example"} }}
	if _, err := o.access.hook(ls.httpAddr)(t.Context(), &caller); err != nil || o.access.guard.Refused() != before {
		t.Errorf("a gateway was refused: %v", err)
	}
}

func TestAllowedHostsAreValidated(t *testing.T) {
	for _, name := range []string{"", "http://a.example", "a.*.example", "*example.com"} {
		if err := (&api.HostCheck{Allowed: []string{name}}).Prepare("--allowed-hosts"); err == nil {
			t.Errorf("%q was accepted", name)
		}
	}
}
