package exampletest

import (
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/drossel-dev/drossel/node/limit"
)

// Run sends one request more than the limit admits to a router that answers "hello".
func Run(t *testing.T, routes func(*limit.Limiter) http.Handler) {
	limiter, err := limit.New(limit.Config{Rate: "3/h"})
	if err != nil {
		t.Fatal(err)
	}
	defer limiter.Close()
	router := routes(limiter)
	for i, want := range []int{200, 200, 200, 429} {
		w := httptest.NewRecorder()
		router.ServeHTTP(w, httptest.NewRequest(http.MethodGet, "/", nil))
		served := strings.Contains(w.Body.String(), "hello")
		if w.Code != want || served != (want == 200) || w.Header().Get("RateLimit") == "" {
			t.Errorf("request %d: %d %q with %v, want status %d", i+1, w.Code, w.Body, w.Header(), want)
		}
	}
	countsOnlySelected(t, routes)
}

// countsOnlySelected checks that the limiter sees the statuses of the router, also those of its errors.
func countsOnlySelected(t *testing.T, routes func(*limit.Limiter) http.Handler) {
	limiter, err := limit.New(limit.Config{Rate: "1/h", CountIf: func(status int) bool { return status == 404 }})
	if err != nil {
		t.Fatal(err)
	}
	defer limiter.Close()
	router := routes(limiter)
	for i, c := range []struct {
		path string
		want int
	}{{"/", 200}, {"/", 200}, {"/missing", 404}, {"/", 429}} {
		w := httptest.NewRecorder()
		router.ServeHTTP(w, httptest.NewRequest(http.MethodGet, c.path, nil))
		if w.Code != c.want {
			t.Errorf("with CountIf, request %d: status %d, want %d", i+1, w.Code, c.want)
		}
	}
}
