package limit_test

import (
	"net/http"
	"slices"
	"testing"

	"github.com/drossel-dev/drossel/node/limit"
)

func TestCountIfOnEveryBackend(t *testing.T) {
	login := http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Header.Get("Password") != "right" {
			w.WriteHeader(http.StatusUnauthorized)
		}
	})
	for name, choose := range backends {
		for _, cfg := range []limit.Config{{Rate: "2/h"}, {Policy: "api"}} {
			t.Run(name+" "+cfg.Rate+cfg.Policy, func(t *testing.T) {
				choose(t, &cfg)
				cfg.CountIf = func(status int) bool { return status == http.StatusUnauthorized }
				h, right := open(t, cfg).Handler(login), http.Header{"Password": {"right"}}
				for range 5 { // on a busy machine, a refund may arrive after its response
					await(t, "a success", func() bool { return get(h, 1, right)[0] == 200 })
				}
				for range 2 {
					await(t, "a failure", func() bool { return get(h, 1, nil)[0] == 401 })
				}
				if got := append(get(h, 1, nil), get(h, 1, right)...); !slices.Equal(got, []int{429, 429}) {
					t.Errorf("after two failures: %d", got)
				}
			})
		}
	}
}
