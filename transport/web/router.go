package web

import (
	"maps"
	"net/http"
	"slices"
	"strings"
)

// A router passes each request to its route.
type router struct {
	mux      http.ServeMux
	paths    []string
	auth     *authHandler   // nil without Config.Auth
	prefixes []*pathHandler // of the paths that end in a slash
	emptyIDs []string       // the prefixes of paths whose first wildcard is empty
}

func newRouter(lim Limiter, cfg Config) *router {
	s, rt := newServer(lim, cfg), new(router)
	handle := func(path string, h http.Handler) {
		rt.mux.Handle(path, h)
		rt.paths = append(rt.paths, path)
	}
	byPath := map[string]*pathHandler{}
	for _, route := range s.routes() {
		if byPath[route.Path] == nil {
			byPath[route.Path] = &pathHandler{s, route.Path, map[string]Route{}}
		}
		byPath[route.Path].byMethod[route.Method] = route
	}
	for path, h := range byPath {
		if methods := slices.Sorted(maps.Keys(h.byMethod)); methods[0] != "" {
			allow := strings.Replace(strings.Join(methods, ", "), http.MethodGet, "GET, HEAD", 1)
			h.byMethod[""] = NotAllowed(path, allow, strings.Join(methods, " or "))
		}
		if strings.HasSuffix(path, "/") {
			rt.prefixes, rt.paths = append(rt.prefixes, h), append(rt.paths, path)
			continue
		}
		handle(path, h)
		if prefix, _, hasID := strings.Cut(path, "{"); hasID && !slices.Contains(rt.emptyIDs, prefix+"/") {
			rt.emptyIDs = append(rt.emptyIDs, prefix+"/")
		}
	}
	if cfg.Auth != nil {
		rt.auth = newAuthHandler(s, *cfg.Auth)
		handle("/v1/auth", rt.auth)
		handle("/v1/auth/{policy}", rt.auth)
		rt.paths = append(rt.paths, authMatchingPath, authNamedPath)
	}
	if cfg.Page != nil {
		handle("/ui", cfg.Page)
		handle("/ui/", cfg.Page)
	}
	rt.mux.HandleFunc("/", rt.notFound)
	return rt
}

func (rt *router) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	path := r.URL.EscapedPath()
	for _, h := range rt.prefixes {
		if strings.HasPrefix(path, h.path) {
			h.ServeHTTP(w, r)
			return
		}
	}
	if _, ok := parseAuthPath(r.URL); ok && rt.auth != nil {
		rt.auth.ServeHTTP(w, r) // bypass the mux, which would redirect a client's "/../" to another policy
		return
	}
	// The mux would redirect to the customer or key that the next segment names.
	if slices.ContainsFunc(rt.emptyIDs, func(prefix string) bool { return strings.HasPrefix(path, prefix) }) {
		writeError(w, http.StatusBadRequest, Error{Code: "invalid_argument", Message: "the ID in the path is empty"})
		return
	}
	rt.mux.ServeHTTP(w, r)
}

func (rt *router) notFound(w http.ResponseWriter, r *http.Request) {
	message := "no such path: checks go to POST /v1/check"
	if rt.auth != nil && strings.HasPrefix(r.URL.Path, "/v1/auth/") {
		message += "; for Envoy's ext_authz, set path_prefix to /v1/auth?wait=0&path="
	}
	writeError(w, http.StatusNotFound, Error{"not_found", message, "unknown_path"})
}

// A pathHandler serves the routes of one path.
type pathHandler struct {
	*server
	path     string
	byMethod map[string]Route
}

func (h *pathHandler) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	method := r.Method
	if method == http.MethodHead {
		method = http.MethodGet
	}
	route, ok := h.byMethod[method]
	if !ok {
		route = h.byMethod[""]
	}
	err := route.Serve(w, r)
	if err != nil {
		h.fail(w, r, err)
	}
	h.observe(h.path, err)
}
