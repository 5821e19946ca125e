package web

import (
	"context"
	"errors"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/drossel-dev/drossel/bucket/policy"
)

// keyStore notes what is set.
type keyStore struct{ set []policy.APIKey }

func (s *keyStore) SetAPIKeys(_ context.Context, keys []policy.APIKey) []policy.KeyResult {
	s.set = append(s.set, keys...)
	return make([]policy.KeyResult, len(keys))
}

func (s *keyStore) ListAPIKeys(_ context.Context, q policy.KeyQuery) (policy.APIKeyPage, error) {
	return policy.APIKeyPage{Keys: s.set, Next: q.Prefix}, nil
}

// TestAPIKeys: each key is set or refused for itself, and no answer has the text of one that was sent in place of its hash.
func TestAPIKeys(t *testing.T) {
	s := new(keyStore)
	h := Handler(nil, Config{APIKeys: s})
	hash := policy.HashKey("k").String()
	ask := func(method, target, body string) *httptest.ResponseRecorder {
		r := httptest.NewRequest(method, target, strings.NewReader(body))
		r.Header.Set("Content-Type", "application/json")
		w := httptest.NewRecorder()
		h.ServeHTTP(w, r)
		return w
	}
	w := ask("POST", "/v1/api-keys", `{"keys": [{"hash": "`+hash+`", "user": "ann", "addresses": ["192.0.2.1"]}, {"hash": "the-key-itself", "user": "ann"},
		{"hash": "`+hash+`"}, {"hash": "`+hash+`", "revoke": true}, {"hash": "`+hash+`", "revoke": true, "user": "ann"}]}`)
	if w.Code != http.StatusOK || len(s.set) != 2 || s.set[0].User != "ann" || s.set[1].User != "" || strings.Count(w.Body.String(), `"error"`) != 3 ||
		strings.Contains(w.Body.String(), "itself") {
		t.Errorf("%d %s, set %+v", w.Code, w.Body, s.set)
	}
	w = ask("GET", "/v1/api-keys?tenant_prefix=acme", "")
	if want := `{"keys":[{"hash":"` + hash + `","user":"ann","addresses":["192.0.2.1/32"]},`; !strings.HasPrefix(w.Body.String(), want) {
		t.Errorf("%s, want %s", w.Body, want)
	}
	for query, want := range map[string]int{"user=ann": 1, "user=an": 0, "tenant=acme": 0} { // the store ignores them
		if w := ask("GET", "/v1/api-keys?"+query, ""); w.Code != http.StatusOK || strings.Count(w.Body.String(), hash) != want {
			t.Errorf("%s: %d %s, want %d keys", query, w.Code, w.Body, want)
		}
	}
	if w := ask("GET", "/v1/api-keys?owner=ann", ""); w.Code != http.StatusBadRequest {
		t.Errorf("%d %s", w.Code, w.Body)
	}
}

// failingKeyStore fails every key with an internal error.
type failingKeyStore struct{ keyStore }

func (*failingKeyStore) SetAPIKeys(_ context.Context, keys []policy.APIKey) []policy.KeyResult {
	results := make([]policy.KeyResult, len(keys))
	for i := range results {
		results[i].Err = errors.New("disk of 10.0.0.9")
	}
	return results
}

func TestAPIKeysLogInternalErrors(t *testing.T) {
	var log strings.Builder
	h := Handler(nil, Config{APIKeys: new(failingKeyStore), Logger: slog.New(slog.NewTextHandler(&log, nil))})
	item := `{"hash": "` + policy.HashKey("k").String() + `", "user": "ann"}`
	r := httptest.NewRequest("POST", "/v1/api-keys", strings.NewReader(`{"keys": [`+item+`,`+item+`]}`))
	r.Header.Set("Content-Type", "application/json")
	w := httptest.NewRecorder()
	h.ServeHTTP(w, r)
	if body := w.Body.String(); strings.Count(body, "see the server log") != 2 || strings.Contains(body, "10.0.0.9") {
		t.Errorf("response %s, want two internal errors without details", body)
	}
	if strings.Count(log.String(), "disk of 10.0.0.9") != 1 {
		t.Errorf("log %q, want the error once", log.String())
	}
}
