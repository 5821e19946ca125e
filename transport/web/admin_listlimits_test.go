package web

import (
	"context"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/drossel-dev/drossel/bucket/policy"
)

// directory is a LimitsStore that can list and plan.
type directory struct {
	shelf
	asked *policy.KeyQuery
}

func (d directory) ListLimits(_ context.Context, q policy.KeyQuery) (policy.KeyPage, error) {
	*d.asked = q
	return policy.KeyPage{Next: "7.x", Unnamed: 2, Keys: []policy.ListedKey{
		{Policy: "api", Parts: []string{"", "ann"}, Secret: []bool{true, false}, Text: "{tier: gold}", Number: 5},
		{Policy: "api", Parts: []string{"\xff"}, Text: `{"unlimited": true}`, Number: 6},
	}}, nil
}

func (d directory) PlanLimits(_ context.Context, keys []policy.KeyLimits) []policy.KeyChange {
	out := make([]policy.KeyChange, len(keys))
	for i, k := range keys {
		out[i] = policy.KeyChange{Was: "{tier: gold}", Text: k.Text, Dropped: "day hour"}
	}
	return out
}

func TestListLimits(t *testing.T) {
	asked := policy.KeyQuery{}
	h := Handler(nil, Config{Limits: directory{shelf{}, &asked}})
	for _, c := range []struct {
		method, path, body string
		status             int
		want               string
	}{
		{"GET", "/v1/limits?policy=api&prefix=a%2Fb&after=3.x&most=9", "", 200, `{"keys":[{"policy":"api","parts":[null,"ann"],"limits":{"tier":"gold"},"number":5},` +
			`{"policy":"api","parts":["\ufffd"],"parts_base64":["/w=="],"limits":{"unlimited":true},"number":6}],"next":"7.x","unnamed":2}`},
		{"GET", "/v1/limits?policy=api&prefix=50%", "", 400, "malformed query"},
		{"GET", "/v1/limits?most=x", "", 400, "most is"},
		{"GET", "/v1/limits?key=x", "", 400, "unknown parameter"},
		{"DELETE", "/v1/limits", "", 405, "GET, HEAD, POST"},
		{"POST", "/v1/limits", `{"dry_run": true, "keys": [{"policy": "api", "key": "ann", "limits": {"tier": "free"}}, {"policy": "api", "key": "ann", "limits": null}, 7]}`,
			200, `{"results":[{"was":{"tier":"gold"},"limits":{"tier":"free"},"dropped":["day","hour"]},{"was":{"tier":"gold"},"limits":null,"dropped":["day","hour"]},{"error"`},
		{"POST", "/v1/limits", `{"dry_run": "yes", "keys": []}`, 400, "dry_run"},
	} {
		r := httptest.NewRequest(c.method, c.path, strings.NewReader(c.body))
		r.Header.Set("Content-Type", "application/json")
		w := httptest.NewRecorder()
		h.ServeHTTP(w, r)
		if got := w.Body.String(); w.Code != c.status || !strings.Contains(strings.ReplaceAll(got, "�", `\ufffd`), c.want) {
			t.Errorf("%s %s: %d %s, want %d and %s", c.method, c.path, w.Code, got, c.status, c.want)
		}
	}
	if want := (policy.KeyQuery{Policy: "api", Prefix: "a/b", After: "3.x", Most: 9}); asked != want {
		t.Errorf("%+v, want %+v", asked, want)
	}
	r := httptest.NewRequest("POST", "/v1/limits", strings.NewReader(`{"dry_run": true, "keys": []}`))
	r.Header.Set("Content-Type", "application/json")
	w := httptest.NewRecorder()
	Handler(nil, Config{Limits: shelf{}}).ServeHTTP(w, r)
	if w.Code != 400 {
		t.Errorf("a store that can't plan: %d %s", w.Code, w.Body)
	}
}
