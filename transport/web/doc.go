// Package web serves checks and reservations as JSON over HTTP, along with health checks and metrics.
//
// The routes are /v1/check, /v1/wait, /v1/check_batch and /v1/stream for checks; /v1/reserve, /v1/begin,
// /v1/extend, /v1/settle and /v1/cancel for reservations; /v1/auth for gateways; /v1/pause and /v1/reset; and
// /livez, /readyz, /metrics and /openapi.json. cmd/drossel/docs/reference/http-api.md describes them.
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
