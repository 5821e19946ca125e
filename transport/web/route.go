package web

import (
	"errors"
	"fmt"
	"mime"
	"net/http"

	"github.com/drossel-dev/drossel/bucket/policy"
	"github.com/drossel-dev/drossel/transport/access"
)

// A Route is one method of a path. Get, Delete, Post and Patch make one from a typed function, whose
// result is sent as JSON.
type Route struct {
	// Method is "" for the methods that no other route of the path has. GET includes HEAD.
	Method string
	// Path is a pattern of http.ServeMux. If it ends in a slash, it matches all paths below it as they
	// were sent, because the mux would clean a key such as ".." out of them.
	Path string
	// Roles may call the route besides access.Admin, if the Guard has the result of Roles.
	Roles []access.Role
	// Serve writes the response, unless it returns an error.
	Serve func(http.ResponseWriter, *http.Request) error
}

// Roles returns the roles of routes, for access.Config.
func Roles(routes []Route) access.Routes {
	table := access.Routes{}
	for _, r := range routes {
		table.Add(r.Method, r.Path, r.Roles)
	}
	return table
}

// Get returns a route that responds with the result of do.
func Get[Out any](path string, do func(*http.Request) (Out, error), roles ...access.Role) Route {
	return Route{http.MethodGet, path, roles, func(w http.ResponseWriter, r *http.Request) error {
		out, err := do(r)
		if err != nil {
			return err
		}
		return WriteJSON(w, out)
	}}
}

// Delete is like Get for the method DELETE.
func Delete[Out any](path string, do func(*http.Request) (Out, error), roles ...access.Role) Route {
	route := Get(path, do, roles...)
	route.Method = http.MethodDelete
	return route
}

// Post is like Get for a body of at most maxBytes, which ReadChange decodes into an In.
func Post[In, Out any](path string, maxBytes int64, do func(*http.Request, *In) (Out, error), roles ...access.Role) Route {
	return Route{http.MethodPost, path, roles, func(w http.ResponseWriter, r *http.Request) error {
		in, err := ReadChange[In](w, r, maxBytes)
		if err != nil {
			return err
		}
		out, err := do(r, in)
		if err != nil {
			return err
		}
		return WriteJSON(w, out)
	}}
}

// Patch is like Post for the method PATCH.
func Patch[In, Out any](path string, maxBytes int64, do func(*http.Request, *In) (Out, error), roles ...access.Role) Route {
	route := Post(path, maxBytes, do, roles...)
	route.Method = http.MethodPatch
	return route
}

var errMethod = errors.New("this path wants")

// NotAllowed returns a route that answers the other methods of path with 405. allow is the header, and want
// ends the message. Handler adds one to each path that has none.
func NotAllowed(path, allow, want string) Route {
	return Route{Path: path, Serve: func(w http.ResponseWriter, _ *http.Request) error {
		w.Header().Set("Allow", allow)
		return fmt.Errorf("%w %s", errMethod, want)
	}}
}

var errMediaType = errors.New("want Content-Type: application/json, which protects against cross-site request forgery")

// ReadChange decodes the body of an administrative change with Decode, and allows time for the change.
func ReadChange[T any](w http.ResponseWriter, r *http.Request, maxBytes int64) (*T, error) {
	mediaType, _, err := mime.ParseMediaType(r.Header.Get("Content-Type"))
	if err != nil || mediaType != "application/json" {
		return nil, errMediaType
	}
	in, err := readInto[T](w, r, maxBytes)
	if err == nil {
		beginWait(w, changeTimeout)
	}
	return in, err
}

// readInto reads and decodes a body of at most maxBytes.
func readInto[T any](w http.ResponseWriter, r *http.Request, maxBytes int64) (*T, error) {
	body, err := readBody(w, r, maxBytes)
	if err != nil {
		return nil, err
	}
	return Decode[T](body)
}

// ReadJSON returns the body of a PUT, which must be JSON, without decoding it. A web page cannot send that
// method to another site, so the content type may be absent. want shows valid bodies in the error.
func ReadJSON(w http.ResponseWriter, r *http.Request, maxBytes int64, want string) (string, error) {
	mediaType, _, err := mime.ParseMediaType(r.Header.Get("Content-Type"))
	if err == nil && mediaType != "application/json" {
		return "", fmt.Errorf("%w: Content-Type is %.60q, want application/json", policy.ErrInvalid, mediaType)
	}
	body, err := readBody(w, r, maxBytes)
	if err != nil {
		return "", err
	}
	if err := validateJSON(body); err != nil {
		return "", fmt.Errorf("%w: %w; want %s", policy.ErrInvalid, err, want)
	}
	beginWait(w, changeTimeout)
	return string(body), nil
}
