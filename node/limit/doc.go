// Package limit is the shortest way to limit a Go service. This admits 100 requests a minute from each
// client address, and answers further ones with status 429:
//
//	limiter, err := limit.New(limit.Config{Rate: "100/min"})
//	if err != nil {
//		log.Fatal(err)
//	}
//	server := &http.Server{Addr: ":8080", Handler: limiter.Handler(mux)}
//	if err := limiter.Run(server); err != nil { // until SIGTERM, then shuts down gracefully
//		log.Fatal(err)
//	}
//
// Outside HTTP, ask [Limiter.Allow] with a key of your choice.
//
// Further fields of [Config] key by a header, read the limits from a policy file, share them between
// processes, or ask a cluster of daemons. The calls stay the same. The module in the directory examples
// shows chi, gin and echo.
//
// The package does not decide anything itself: it wires up node, transport/api and transport/middleware.
// Use these directly for reservations, or for options that Config lacks.
package limit
