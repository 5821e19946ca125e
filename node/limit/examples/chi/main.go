// Chi limits a router of go-chi/chi to 3 requests a minute for each client address.
// It does not share the limit with other processes: see the example cluster.
package main

import (
	"log"
	"net/http"

	"github.com/go-chi/chi/v5"

	"github.com/drossel-dev/drossel/node/limit"
)

func main() {
	limiter, err := limit.New(limit.Config{Rate: "3/min"})
	if err != nil {
		log.Fatal(err)
	}
	server := &http.Server{Addr: "127.0.0.1:8080", Handler: routes(limiter)}
	if err := limiter.Run(server); err != nil { // until SIGTERM, then shuts down gracefully
		log.Fatal(err)
	}
}

func routes(limiter *limit.Limiter) http.Handler {
	r := chi.NewRouter()
	r.Use(limiter.Handler)
	r.Get("/", func(w http.ResponseWriter, _ *http.Request) { w.Write([]byte("hello\n")) })
	r.With(limiter.Limit("1/min", limit.ByHeader("X-User"))).Post("/export", export)
	return r
}

func export(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(http.StatusAccepted) }
