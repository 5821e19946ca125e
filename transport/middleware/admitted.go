package middleware

import (
	"net/http"

	"github.com/drossel-dev/drossel/transport/internal/inflight"
	"github.com/drossel-dev/drossel/transport/internal/nested"
)

// An admittedRequest holds the context of an admitted request and the copy of the request that
// carries it, in one allocation.
type admittedRequest struct {
	nested.Admission
	request http.Request
}

// serve passes r on to next. call is non-nil if the outcome of the request matters.
func (p *admittedRequest) serve(w http.ResponseWriter, r *http.Request, next http.Handler,
	call *inflight.Call, opt *Options) {
	p.request = *r.WithContext(call.Begin(&p.Admission))
	defer copyResults(r, &p.request)
	if call != nil {
		serveCall(r.Context(), call, opt, next, w, &p.request)
	} else {
		next.ServeHTTP(w, &p.request)
	}
}

// copyResults copies what routing and parsing have stored in the inner request. Outer handlers read
// the pattern for their metrics, and the server removes the temporary files of the form.
func copyResults(outer, inner *http.Request) {
	if inner.Pattern != outer.Pattern {
		trailer := outer.Trailer                     // reading the body may have set it
		*outer = *inner.WithContext(outer.Context()) // the only way to copy the path values
		outer.Trailer = trailer
	} else if inner.MultipartForm != outer.MultipartForm || outer.Form == nil && inner.Form != nil {
		outer.Form = inner.Form
		outer.PostForm = inner.PostForm
		outer.MultipartForm = inner.MultipartForm
	}
}
