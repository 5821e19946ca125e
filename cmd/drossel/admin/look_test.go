package admin_test

import (
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/drossel-dev/drossel/bucket/policy"
	"github.com/drossel-dev/drossel/cmd/drossel/admin"
	"github.com/drossel-dev/drossel/node/limit"
)

func TestRoleCheckMayLook(t *testing.T) {
	policies, err := policy.Parse("limits.yaml", []byte(`{version: 1, policies: {api: {when: {user: present}, key: [user],
		limits: [{name: second, rate: 5/s, burst: 10}, {name: day, quota: 5000/day}]}}}`))
	if err != nil {
		t.Fatal(err)
	}
	limiter, err := limit.New(limit.Config{Cluster: limit.Cluster{Policies: policies}, DataDir: "none"})
	if err != nil {
		t.Fatal(err)
	}
	defer limiter.Close()
	token := "a-token-of-an-operator"
	handler, err := admin.Handler(limiter.Node(), admin.Config{Token: token})
	if err != nil {
		t.Fatal(err)
	}
	ask := func(method, path, body string) *httptest.ResponseRecorder {
		r := httptest.NewRequest(method, path, strings.NewReader(body))
		r.Header.Set("Authorization", "Bearer "+token)
		r.Header.Set("Content-Type", "application/json")
		w := httptest.NewRecorder()
		handler.ServeHTTP(w, r)
		return w
	}
	var made struct{ Token string }
	w := ask("POST", "/v1/tokens", `{"name": "service", "role": "check"}`)
	if err := json.Unmarshal(w.Body.Bytes(), &made); err != nil || made.Token == "" {
		t.Fatalf("the new token is %s, with the error %v", w.Body, err)
	}
	token = made.Token
	if w := ask("GET", "/v1/usage?policy=api&key=ann", ""); w.Code != http.StatusForbidden {
		t.Fatalf("the token gets %d at /v1/usage, want 403", w.Code)
	}

	const day = `"name":"day","unit":"requests","limit":5000,"max_overage":0,"used":2,"overage":0,"remaining":4998`
	for _, step := range []struct{ path, body, want string }{
		{"/v1/check", `{"policy": "api", "key": "ann", "cost": 2}`, ""},
		{"/v1/check", `{"policy": "api", "key": "ann", "cost": 0}`, day},
		{"/v1/check_batch", `{"checks": [{"attributes": {"user": "ann"}, "check_only": true}]}`, day},
		{"/v1/check", `{"attributes": {"ip": "192.0.2.1"}, "check_only": true}`, `"limits":[]`},
		{"/v1/check", `{"policy": "api", "key": "ann", "check_only": true, "http": {}}`, ""},
	} {
		got := ask("POST", step.path, step.body).Body.String()
		isAllowed := strings.Contains(got, `"allowed":true`)
		if !isAllowed || !strings.Contains(got, step.want) || strings.Contains(got, `"limits"`) != (step.want != "") {
			t.Errorf("%s gets %s, want the limits %q", step.body, got, step.want)
		}
	}
}
