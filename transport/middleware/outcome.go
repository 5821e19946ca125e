package middleware

import (
	"bufio"
	"context"
	"io"
	"net"
	"net/http"
	"sync/atomic"

	"github.com/felixge/httpsnoop"

	"github.com/drossel-dev/drossel/transport/internal/inflight"
)

// serve has a request served that counts as in flight, and tells its call if the handler fails.
func serve(call *inflight.Call, failed func(status int) bool, next http.Handler, w http.ResponseWriter, r *http.Request) {
	a := &outcome{ctx: r.Context()}
	returned := false
	defer func() {
		a.begin(http.StatusOK)
		panicked := !returned && a.ctx.Err() == nil // a ReverseProxy also panics when its client leaves in the middle of an answer
		if status := int(a.status.Load()); panicked || status == tooLate || failed(status) {
			call.Fail()
		}
	}()
	next.ServeHTTP(a.watch(w), r.WithContext(call.Begin(r.Context())))
	returned = true
}

// tooLate stands for the status of an answer that had not begun when its request ended.
const tooLate = -1

// outcome notes how an answer begins.
type outcome struct {
	ctx    context.Context
	status atomic.Int64 // 0 until then
}

func (a *outcome) begin(status int) {
	if a.status.Load() != 0 || status < http.StatusOK && status != http.StatusSwitchingProtocols {
		return
	}
	if a.ctx.Err() != nil {
		status = tooLate
	}
	a.status.Store(int64(status))
}

// watch returns a writer with the optional methods of w, and Unwrap.
func (a *outcome) watch(w http.ResponseWriter) http.ResponseWriter {
	return httpsnoop.Wrap(w, httpsnoop.Hooks{
		WriteHeader: func(next httpsnoop.WriteHeaderFunc) httpsnoop.WriteHeaderFunc {
			return func(status int) { a.begin(status); next(status) }
		},
		Write: func(next httpsnoop.WriteFunc) httpsnoop.WriteFunc {
			return func(p []byte) (int, error) { a.begin(http.StatusOK); return next(p) }
		},
		ReadFrom: func(next httpsnoop.ReadFromFunc) httpsnoop.ReadFromFunc {
			return func(from io.Reader) (int64, error) { a.begin(http.StatusOK); return next(from) }
		},
		Flush: func(next httpsnoop.FlushFunc) httpsnoop.FlushFunc {
			return func() { a.begin(http.StatusOK); next() }
		},
		Hijack: func(next httpsnoop.HijackFunc) httpsnoop.HijackFunc {
			return func() (net.Conn, *bufio.ReadWriter, error) { a.begin(http.StatusSwitchingProtocols); return next() }
		},
	})
}
