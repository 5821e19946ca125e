// Package web serves checks and reservations as JSON over HTTP, along with health checks and metrics.
//
//	POST /v1/check         decide one request
//	POST /v1/wait          the same, but queue as long as the policies allow, unless max_wait is set
//	GET  /v1/stream        upgrades the connection, which then carries calls of /v1/check as lines
//	POST /v1/check_batch   {"checks": [...]} returns {"results": [{"decision": ...} or {"error": ...}]}
//	POST /v1/reserve       reserve tokens for a request whose cost is not known yet
//	POST /v1/begin, /v1/extend, /v1/settle, /v1/cancel   update a reservation by its id
//	POST /v1/pause, /v1/reset   deny a key for a while, or refill its limits
//	ANY  /v1/auth          decide a gateway's request from its headers; /v1/auth/POLICY selects a policy
//	ANY  /v1/auth/matching/PATH, /v1/auth/named/POLICY/PATH   the same, if the gateway appends the path
//	GET  /livez, /readyz   liveness and readiness
//	GET  /metrics          metrics, if configured
//	GET  /openapi.json     the OpenAPI description of all routes, if configured
//
// Further routes are typed functions: see [Route]. Package cmd/drossel/admin serves those of operators.
//
// /v1/auth answers a denial with 429 or 503 (403 with ?deny=403) and an RFC 9457 problem body. If a
// pacer or a queue delays the request, the response is delayed too; with ?wait=0 the request is denied
// instead. On all other routes every decision has status 200, including a denial, and any other status
// has the body {"error": {"code": ..., "message": ...}}.
//
// Bodies are parsed strictly. Unknown or duplicate fields, invalid UTF-8, fractional numbers and
// trailing data are rejected with an error that names the field. A null value is treated as absent.
// Checks and reservations ignore the content type, so that curl -d works.
// Other POST requests require application/json, which protects against cross-site request forgery.
//
// The package does not decide requests, authenticate callers (package access does), or open ports.
//
// # Files
//
//	handler  the configuration, and the HTTP server
//	route*   typed routes, and the dispatch of requests to them
//	check*   the routes that decide: checks, their stream, reservations, gateways and middlewares
//	json*    strict parsing, and responses
package web
