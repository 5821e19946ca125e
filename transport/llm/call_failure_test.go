package llm_test

import (
	"context"
	"io"
	"net/http"
	"net/http/httptest"
	"strconv"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/drossel-dev/drossel/bucket/policy"
	"github.com/drossel-dev/drossel/transport/llm"
)

// witness notes whether the end of a call is a failure.
type witness struct {
	*ledger
	failed    chan bool
	abandoned *bool
}

func (w witness) Settle(ctx context.Context, id string, _ tokens) (policy.Settlement, error) {
	return policy.Settlement{}, w.Cancel(ctx, id)
}

func (w witness) Cancel(ctx context.Context, _ string) error {
	*w.abandoned = policy.IsAbandoned(ctx)
	w.failed <- policy.HasFailure(ctx)
	return nil
}

func TestFailures(t *testing.T) {
	for steps, want := range map[string]bool{
		"200": false, "400": false, "409": false, "200 leave panic": false,
		"429": true, "500": true, "529": true, "panic": true, "200 panic": true, "200 error": true, "leave 200": true,
	} {
		synctest.Test(t, func(t *testing.T) {
			lim := witness{newLedger(100, 1), make(chan bool, 1), new(bool)}
			ctx, leave := context.WithCancel(t.Context())
			defer leave()
			g := &llm.Gateway{Limiter: lim, Options: llm.Options{ReadOn: -1}}
			h := g.Handler(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
				for step := range strings.FieldsSeq(steps) {
					switch step {
					case "leave":
						leave()
						synctest.Wait()
					case "panic":
						panic(http.ErrAbortHandler)
					case "error":
						io.WriteString(w, `data: {"type": "error"}`+"\n\n")
					default:
						status, _ := strconv.Atoi(step)
						w.WriteHeader(status)
					}
				}
			}))
			func() {
				defer func() { _ = recover() }()
				h.ServeHTTP(httptest.NewRecorder(), httptest.NewRequestWithContext(ctx, "POST", "/v1/messages", strings.NewReader(`{"model": "m"}`)))
			}()
			if got := <-lim.failed; got != want || *lim.abandoned != strings.HasPrefix(steps, "leave") || lim.asked[0].MaxWait != policy.AnyWait {
				t.Errorf("%q: failed is %v, MaxWait %v", steps, got, lim.asked[0].MaxWait)
			}
		})
	}
}
