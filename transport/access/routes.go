package access

import (
	"net/http"
	"strings"

	"github.com/drossel-dev/drossel/transport/door"
)

// roles says which role each call of a node needs: methods of gRPC by their whole name, and of HTTP by the path. A name that ends in / stands
// for all that begin with it. What is not here needs Admin, so that a new route is closed until somebody has thought about it.
var roles = map[string]Role{
	"/livez":                  anybody,
	"/readyz":                 anybody,
	"/openapi.json":           anybody, // the same for all nodes of a version
	"/grpc.health.v1.Health/": anybody,

	"/ui":      anybody, // the files of the page, which asks for a token
	"/ui/":     anybody,
	"/ui/api/": Read,

	"/v1/check":                          Check,
	"/v1/wait":                           Check,
	"/v1/check_batch":                    Check,
	"/v1/auth":                           Check,
	"/v1/auth/":                          Check,
	"/drossel.v1.RateLimiter/Check":      Check,
	"/drossel.v1.RateLimiter/CheckBatch": Check,
	"/v1/reserve":                        Check,
	"/v1/begin":                          Check,
	"/v1/extend":                         Check,
	"/v1/settle":                         Check,
	"/v1/cancel":                         Check,
	"/drossel.v1.Reservations/Reserve":   Check,
	"/drossel.v1.Reservations/Begin":     Check,
	"/drossel.v1.Reservations/Extend":    Check,
	"/drossel.v1.Reservations/Settle":    Check,
	"/drossel.v1.Reservations/Cancel":    Check,
	"/envoy.service.ratelimit.v3.RateLimitService/ShouldRateLimit": Check,

	door.Redis: Check,

	"/metrics":                              Read,
	"/v1/members":                           Read,
	"/v1/doctor":                            Read,
	"/v1/ring":                              Read,
	"/v1/ring/partitions":                   Read,
	"/v1/breakers":                          Read,
	"/v1/upgrade":                           Read,
	"/v1/leases":                            Read,
	"/v1/usage":                             Read,
	whyPath:                                 Read,
	"/v1/differences":                       Read,
	"/v1/audit":                             Read, // who audits must not need to be able to change anything
	"/v1/policies":                          Read,
	"/v1/policies/history":                  Read,
	"/v1/policies/explain":                  Read,
	"GET /v1/api-keys":                      Read,
	"HEAD /v1/api-keys":                     Read,
	"GET /v1/limits":                        Read,
	"GET /v1/limits/":                       Read,
	"HEAD /v1/limits":                       Read,
	"HEAD /v1/limits/":                      Read,
	"/drossel.v1.LimitsStore/GetLimits":     Read,
	"/drossel.v1.LimitsList/ListLimits":     Read,
	"/grpc.reflection.v1.ServerReflection/": Read,
	"/grpc.reflection.v1alpha.ServerReflection/": Read,

	"/v1/members/forget":                Admin,
	"/v1/breakers/open":                 Admin,
	"/v1/breakers/close":                Admin,
	"/v1/upgrade/finalize":              Admin,
	"/v1/keys/forget":                   Admin,
	"/v1/policies/apply":                Admin,
	"/v1/policies/rollback":             Admin,
	"/v1/policies/withdraw":             Admin,
	"/v1/api-keys":                      Admin,
	"/v1/limits":                        Admin,
	"/v1/limits/":                       Admin,
	tokensPath:                          Admin,
	"/v1/tokens/revoke":                 Admin,
	"/drossel.v1.LimitsStore/SetLimits": Admin,
}

// whyPath is where denials are explained.
const whyPath = "/v1/why"

// tenantCalls are all that the role Tenant may ask for.
var tenantCalls = []string{"GET " + whyPath, "POST /ui/api/why"}

// tokensPath is where tokens are made.
const tokensPath = "/v1/tokens"

// RoleOf returns the role that a call needs, which is named as in door.Caller.Method, and whether that was ever said of it. It is "" for what
// everybody may ask.
func RoleOf(method string) (role Role, known bool) {
	verb, path, isHTTP := strings.Cut(method, " ")
	if !isHTTP {
		path = verb
	}
	if role, known = roleOf(path); known && role != Admin || !isHTTP || verb != http.MethodGet && verb != http.MethodHead {
		return role, known
	}
	if less, ok := roleOf(method); ok { // to read there needs less than to write
		return less, true
	}
	return role, known
}

func roleOf(name string) (Role, bool) {
	if role, ok := roles[name]; ok {
		return role, true
	}
	slash := strings.LastIndexByte(name, '/')
	for ; slash > 0; slash = strings.LastIndexByte(name[:slash], '/') {
		if role, ok := roles[name[:slash+1]]; ok {
			return role, true
		}
	}
	return Admin, false
}
