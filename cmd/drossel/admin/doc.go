// Package admin serves the dashboard, metrics and admin API of a node that is embedded in your program.
// The drossel command then works with it as with a daemon:
//
//	handler, err := admin.Handler(limiter.Node(), admin.Config{})
//	if err != nil {
//		log.Fatal(err)
//	}
//	go http.ListenAndServe("127.0.0.1:7080", handler)
//
// The handler serves /ui, /metrics, /livez, /readyz, /openapi.json and the routes under /v1/, except
// reservations, /v1/auth and /v1/differences. Give it a port of its own: 127.0.0.1:7080 is where the
// command looks by default.
//
// Access is controlled as in the daemon. On a loopback address no token is needed, and requests from
// foreign web pages are refused. On other addresses, and for requests that a proxy has marked as
// forwarded, callers need Config.Token or a token from "drossel token new". Unlike the daemon, the handler
// is never open to other machines while there is no token. It cannot recognize a proxy on the same machine
// that adds no such header, so do not put one in front of a loopback address.
//
// It does not listen, terminate TLS or limit connections: your http.Server does.
package admin
