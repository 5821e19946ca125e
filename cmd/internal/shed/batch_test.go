package shed

import (
	"context"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/drossel-dev/drossel/transport/web"
)

func TestHTTPBatches(t *testing.T) {
	const plain, refund = `{"policy": "api", "key": "ann"}`, `{"policy": "api", "key": "ann", "refund": true}`
	for name, c := range map[string]struct {
		checks                    string
		fillsLater                bool
		status, decided, refusals int
	}{
		"refused as a whole":  {checks: plain + "," + plain, status: 503, refusals: 1},
		"admitted as a whole": {checks: plain + "," + plain, fillsLater: true, status: 200, decided: 2},
		"with a refund":       {checks: plain + "," + refund, status: 200, decided: 1, refusals: 1},
		"too large":           {checks: strings.Repeat(" ", maxScan), status: 413},
	} {
		a := newFullAPI(t, policies)
		if c.fillsLater {
			a.Gate.inFlight.Store(0)
		}
		routes := web.Handler(gated{a, quickly}, web.Config{AdmitBatch: func(r *http.Request) (context.Context, error) {
			defer a.Gate.enter(1)
			return a.Gate.AdmitBatch(r)
		}})
		r := httptest.NewRequest("POST", "/v1/check_batch", strings.NewReader(`{"checks": [`+c.checks+`]}`))
		r.Header.Set("Prefer", "independent")
		w := httptest.NewRecorder()
		routes.ServeHTTP(w, r)
		decided := strings.Count(w.Body.String(), `"decision"`)
		refusals := strings.Count(w.Body.String(), `"deadline_exceeded"`)
		if w.Code != c.status || decided != c.decided || refusals != c.refusals {
			t.Errorf("%s: %d %s", name, w.Code, w.Body)
		}
	}
}

func TestLateWithoutDeadline(t *testing.T) {
	g := newAPI(nil).Gate
	if g.isLate(t.Context(), 0, 400*time.Millisecond) || !g.isLate(t.Context(), 0, time.Second) {
		t.Error("want an answer to be late after half a second")
	}
}
