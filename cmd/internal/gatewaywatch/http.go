package gatewaywatch

import (
	"encoding/json"
	"fmt"
	"net/http"
	"sync"
)

// checkRoutes are the routes that services call for their requests. AuthObserver counts /v1/auth, whose status is
// meant for the gateway's client.
var checkRoutes = []string{
	"/v1/check", "/v1/check_batch", "/v1/wait", "/v1/pause",
	"/v1/reserve", "/v1/begin", "/v1/extend", "/v1/settle", "/v1/cancel",
}

// HTTP counts the calls of checkRoutes by their responses, and so includes those that never reach the node.
func (w *Watcher) HTTP(next http.Handler) http.Handler {
	tallies := make(map[string]*Tally)
	for _, route := range checkRoutes {
		tallies[route] = w.Tally(listener, route)
	}
	return http.HandlerFunc(func(out http.ResponseWriter, r *http.Request) {
		tally := tallies[r.URL.Path]
		if tally == nil {
			next.ServeHTTP(out, r)
			return
		}
		res := responses.Get().(*response)
		res.ResponseWriter = out
		next.ServeHTTP(res, r)
		tally.Add(res.err)
		*res = response{}
		responses.Put(res)
	})
}

// Checks returns the tally of /v1/check, for the checks that pass no HTTP handler.
func (w *Watcher) Checks() *Tally { return w.Tally(listener, "/v1/check") }

var responses = sync.Pool{New: func() any { return new(response) }}

// A response notes the error that a handler writes.
type response struct {
	http.ResponseWriter
	err error
}

// Unwrap is for http.ResponseController.
func (r *response) Unwrap() http.ResponseWriter { return r.ResponseWriter }

func (r *response) WriteHeader(status int) {
	if status >= http.StatusBadRequest && status != http.StatusTooManyRequests {
		r.err = fmt.Errorf("status %d", status)
	}
	if status == http.StatusRequestEntityTooLarge { // http.MaxBytesReader cannot do this through a wrapper
		r.Header().Set("Connection", "close")
	}
	r.ResponseWriter.WriteHeader(status)
}

func (r *response) Write(body []byte) (int, error) {
	if r.err != nil {
		var sent struct{ Error struct{ Message string } }
		if json.Unmarshal(body, &sent) == nil {
			r.err = fmt.Errorf("%w: %s", r.err, sent.Error.Message)
		}
	}
	return r.ResponseWriter.Write(body)
}
