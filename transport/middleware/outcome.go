package middleware

import (
	"bufio"
	"context"
	"io"
	"net"
	"net/http"
	"strings"
	"sync/atomic"

	"github.com/drossel-dev/drossel/transport/internal/inflight"
)

// serveInFlight serves a request that counts as in flight, and tells its call if the handler fails.
// ctx is the context of the request without that of the call.
func serveInFlight(
	ctx context.Context, call *inflight.Call, failed func(status int) bool, next http.Handler, w http.ResponseWriter, r *http.Request,
) {
	a := &outcome{ResponseWriter: w, ctx: ctx, call: call}
	returned := false
	defer func() {
		a.begin(http.StatusOK)
		panicked := !returned && a.ctx.Err() == nil // a ReverseProxy also panics when its client leaves in the middle of an answer
		if status := int(a.status.Load()); status == tooLate {
			call.Abandon()
		} else if panicked || failed(status) {
			call.Fail()
		}
	}()
	next.ServeHTTP(a.writer(), r)
	returned = true
}

// tooLate stands for the status of an answer that had not begun when its request ended.
const tooLate = -1

// outcome notes how an answer begins. It is written by hand, so that the middleware needs no module that package node does not.
type outcome struct {
	http.ResponseWriter
	ctx    context.Context
	call   *inflight.Call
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

// writer can be hijacked if the original can.
func (a *outcome) writer() http.ResponseWriter {
	if _, ok := a.ResponseWriter.(http.Hijacker); ok {
		return hijackable{a}
	}
	return a
}

func (a *outcome) WriteHeader(status int) {
	a.begin(status)
	a.ResponseWriter.WriteHeader(status)
}

func (a *outcome) Write(p []byte) (int, error) {
	a.begin(http.StatusOK)
	return a.ResponseWriter.Write(p)
}

func (a *outcome) ReadFrom(from io.Reader) (int64, error) {
	a.begin(http.StatusOK)
	return io.Copy(a.ResponseWriter, from)
}

func (a *outcome) Flush() { a.FlushError() }

func (a *outcome) FlushError() error {
	a.begin(http.StatusOK)
	if a.status.Load() == http.StatusOK && strings.HasPrefix(a.Header().Get("Content-Type"), "text/event-stream") {
		a.call.Establish()
	}
	return http.NewResponseController(a.ResponseWriter).Flush()
}

// CloseNotify is for frameworks that take it for granted.
func (a *outcome) CloseNotify() <-chan bool {
	if w, ok := a.ResponseWriter.(interface{ CloseNotify() <-chan bool }); ok {
		return w.CloseNotify()
	}
	return nil
}

func (a *outcome) Unwrap() http.ResponseWriter { return a.ResponseWriter }

type hijackable struct{ *outcome }

func (h hijackable) Hijack() (net.Conn, *bufio.ReadWriter, error) {
	if h.begin(http.StatusSwitchingProtocols); h.status.Load() == http.StatusSwitchingProtocols {
		h.call.Establish()
	}
	return h.ResponseWriter.(http.Hijacker).Hijack()
}
