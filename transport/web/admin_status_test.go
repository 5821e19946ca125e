package web

import (
	"context"
	"net/http"
	"net/http/httptest"
	"testing"

	"github.com/drossel-dev/drossel/bucket/policy"
)

func TestWhyNeverDropsTenant(t *testing.T) {
	why := func(_ context.Context, _ policy.DenialID, tenant string) (any, error) { return tenant, nil }
	h := Handler(nil, Config{Why: why})
	for tenant, want := range map[string]int{
		"acme": http.StatusOK, "": http.StatusBadRequest, "a;b": http.StatusBadRequest, "50%": http.StatusBadRequest,
	} {
		w := httptest.NewRecorder()
		h.ServeHTTP(w, httptest.NewRequest(http.MethodGet, "/v1/why?id=7QK2-M9TD&tenant="+tenant, nil))
		if w.Code != want {
			t.Errorf("tenant %q: %d %s, want %d", tenant, w.Code, w.Body, want)
		}
	}
}
