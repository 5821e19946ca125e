package web

import (
	"context"
	"log/slog"
	"net"
	"net/http"
	"time"

	"github.com/drossel-dev/drossel/transport/lag"
)

// writeTimeout is the time allowed for a response, not counting any wait for a pacer or in a queue.
const writeTimeout = 30 * time.Second

// Server returns a server for h with limits that keep slow clients from holding connections: 5 s
// for the headers, 15 s for the request, 30 s for the response plus any time spent queueing, 2 min
// idle, and 64 KiB of headers. Errors from net/http go to log at level Warn; a nil log discards
// them. The caller sets Addr or supplies a listener.
//
// The default deadline of its checks does not grow while nodes are busy. Gateways and clients would give up
// first, and admit requests that on_unreachable denies.
func Server(h http.Handler, log *slog.Logger) *http.Server {
	if log == nil {
		log = slog.New(slog.DiscardHandler)
	}
	return &http.Server{
		Handler:           h,
		ReadHeaderTimeout: 5 * time.Second,
		ReadTimeout:       15 * time.Second,
		WriteTimeout:      writeTimeout,
		IdleTimeout:       2 * time.Minute,
		MaxHeaderBytes:    64 << 10,
		ErrorLog:          slog.NewLogLogger(log.Handler(), slog.LevelWarn),
		BaseContext:       func(net.Listener) context.Context { return lag.WithFixedTimeouts(context.Background()) },
	}
}

// beginWait extends the write deadline by maxWait. It must be called before the wait, because over
// HTTP/2 an expired deadline cannot be extended. The read timeout no longer matters once the body
// has been read.
func beginWait(w http.ResponseWriter, maxWait time.Duration) {
	if maxWait > 0 {
		// This fails only for writers that have no deadline.
		_ = http.NewResponseController(w).SetWriteDeadline(time.Now().Add(maxWait + writeTimeout))
	}
}

// endWait restores the normal write timeout, so that a slow reader cannot use max_wait to hold the
// connection longer.
func endWait(w http.ResponseWriter, maxWait time.Duration) {
	if maxWait > 0 {
		_ = http.NewResponseController(w).SetWriteDeadline(time.Now().Add(writeTimeout))
	}
}
