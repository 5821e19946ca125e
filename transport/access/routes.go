package access

import (
	"net/http"
	"slices"
	"strings"

	"github.com/drossel-dev/drossel/transport/door"
)

// roles maps the calls of the packages in transport to the role that each requires. gRPC calls are listed by
// full method name, and HTTP calls by path. A name that ends in a slash matches as a prefix.
var roles = map[string]Role{
	"/livez":                  public,
	"/readyz":                 public,
	"/openapi.json":           public, // the same for all nodes of a version
	"/grpc.health.v1.Health/": public,

	"/ui":      public, // static files of the dashboard, which prompts for a token
	"/ui/":     public,
	"/ui/api/": Read,

	"/v1/check":                          Check,
	"/v1/wait":                           Check,
	"/v1/stream":                         Check,
	"/v1/check_batch":                    Check,
	"/v1/auth":                           Check,
	"/v1/auth/":                          Check,
	"/drossel.v1.RateLimiter/Check":      Check,
	"/drossel.v1.RateLimiter/CheckBatch": Check,
	"/v1/pause":                          Check,
	"/drossel.v1.Pauser/Pause":           Check,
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

	"/metrics":                                   Read,
	"/drossel.v1.LimitsStore/GetLimits":          Read,
	"/drossel.v1.LimitsList/ListLimits":          Read,
	"/grpc.reflection.v1.ServerReflection/":      Read,
	"/grpc.reflection.v1alpha.ServerReflection/": Read,

	resetPath:                           Admin, // or see Token.Reset
	resetMethod:                         Admin,
	"/drossel.v1.LimitsStore/SetLimits": Admin,
}

// dashboardWhy is the dashboard's call that explains a denial. The role Tenant may make it.
const dashboardWhy = "POST /ui/api/why"

// Routes has the roles that may call further HTTP routes, besides Admin. A call that is listed nowhere
// requires Admin, so a new route is closed by default.
type Routes map[string]*pathRoles // by the path up to its first wildcard

type pathRoles struct {
	byMethod map[string][]Role
	common   []Role // those of all its routes, who are told if their method is not allowed
}

// Add lists a route. path is a pattern of http.ServeMux. Add panics if a route with other roles has the same
// method, and the same path up to the first wildcard.
func (t Routes) Add(method, path string, roles []Role) {
	prefix, _, _ := strings.Cut(path, "{")
	if t[prefix] == nil {
		t[prefix] = &pathRoles{map[string][]Role{}, slices.Clone(roles)}
	}
	p := t[prefix]
	if other, exists := p.byMethod[method]; exists && !slices.Equal(other, roles) {
		panic("access: " + method + " " + path + " cannot be told from a route with other roles")
	}
	p.byMethod[method] = roles
	p.common = slices.DeleteFunc(p.common, func(r Role) bool { return !slices.Contains(roles, r) })
}

// Of returns the role that a call requires, which is "" if the call is public, and all roles that a route
// lists for it. call has the form of door.Caller.Method. known is false if it is listed nowhere.
func (t Routes) Of(call string) (needed Role, listed []Role, known bool) {
	method, path, isHTTP := strings.Cut(call, " ")
	if !isHTTP {
		path = method
	}
	if call == dashboardWhy {
		listed = []Role{Tenant}
	}
	if needed, known = lookup(roles, path); known {
		return needed, listed, true
	}
	p, known := lookup(t, path)
	if !known {
		return Admin, nil, false
	}
	listed, isRoute := p.byMethod[method]
	if !isRoute {
		listed = p.common
		if asGet, ok := p.byMethod[http.MethodGet]; ok && method == http.MethodHead {
			listed = asGet
		}
		// A tenant is an outsider, and gets only the very calls that list it.
		listed = slices.DeleteFunc(slices.Clone(listed), func(r Role) bool { return r == Tenant })
	}
	if i := slices.IndexFunc(listed, func(r Role) bool { return r == Check || r == Read }); i >= 0 {
		return listed[i], listed, true
	}
	return Admin, listed, true
}

// RoleOf is Routes.Of without further routes.
func RoleOf(call string) (needed Role, known bool) {
	needed, _, known = Routes(nil).Of(call)
	return needed, known
}

// lookup returns the entry of name, or of its longest prefix that ends in a slash.
func lookup[T any](table map[string]T, name string) (entry T, ok bool) {
	entry, ok = table[name]
	slash := strings.LastIndexByte(name, '/')
	for ; !ok && slash > 0; slash = strings.LastIndexByte(name[:slash], '/') {
		entry, ok = table[name[:slash+1]]
	}
	return entry, ok
}
