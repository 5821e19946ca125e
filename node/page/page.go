package page

import (
	"cmp"
	"embed"
	"io/fs"
	"net/http"
	"path"

	"github.com/drossel-dev/drossel/node"
)

//go:embed files
var files embed.FS

// types are not left to the machine, whose registry may take a script for plain text.
var types = map[string]string{".html": "text/html", ".js": "text/javascript", ".css": "text/css", ".svg": "image/svg+xml"}

// sources forbids all that is not the page's own, and any way for a text to become markup.
const sources = "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self'; connect-src 'self'; base-uri 'none'; form-action 'none'; " +
	"frame-ancestors 'none'; require-trusted-types-for 'script'"

// Handler serves the page of a node's cluster below /ui/. It shows keys and policies to whoever reaches it, so put it behind your own login. Keys and
// denials need node.Config.KeepDenials. Safe for concurrent use.
func Handler(n *node.Node) http.Handler {
	a, mux := &api{node: n}, http.NewServeMux()
	mux.HandleFunc("GET /ui", func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Location", "ui/") // relative, because a proxy may have put something before it
		w.WriteHeader(http.StatusFound)
	})
	mux.HandleFunc("GET /ui/{$}", serveFile)
	mux.HandleFunc("GET /ui/{file}", serveFile)
	mux.Handle("GET /ui/api/overview", route(a.overview))
	mux.Handle("GET /ui/api/leases", route(a.leases))
	mux.Handle("GET /ui/api/policies", route(a.policies))
	mux.Handle("GET /ui/api/policy", route(a.policy))
	mux.Handle("POST /ui/api/why", route(a.why))
	mux.Handle("POST /ui/api/try", route(a.try))
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		h := w.Header()
		h.Set("Content-Security-Policy", sources)
		h.Set("X-Content-Type-Options", "nosniff")
		h.Set("Referrer-Policy", "no-referrer")
		h.Set("Cache-Control", "no-store")
		mux.ServeHTTP(w, r)
	})
}

func serveFile(w http.ResponseWriter, r *http.Request) {
	name := cmp.Or(r.PathValue("file"), "index.html")
	text, err := fs.ReadFile(files, "files/"+name)
	if err != nil {
		http.NotFound(w, r)
		return
	}
	w.Header().Set("Content-Type", types[path.Ext(name)]+"; charset=utf-8")
	w.Write(text) // it fails if the browser has hung up
}
