package web

import (
	"log/slog"
	"net/http"
	"time"
)

// writeTimeout is how long an answer may take, and its turn at a pacer or in a queue besides.
const writeTimeout = 30 * time.Second

// Server returns a server for h whose callers cannot hold a connection open for long without saying anything: headers
// within 5 s, a request within 15 s, an answer within 30 s (and what it waits for its turn), 2 min idle, headers of at most 64 KiB. What net/http has to
// say goes to log at level Warn; a nil log drops it. The caller sets an address or serves its own listener.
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
	}
}

// beginWait keeps the write timeout of the server from cutting a wait. Over HTTP/2 it would be too late to do so afterwards. The read timeout
// does not concern a request whose body was read.
func beginWait(w http.ResponseWriter, longest time.Duration) {
	if longest > 0 {
		_ = http.NewResponseController(w).SetWriteDeadline(time.Now().Add(longest + writeTimeout)) // a writer that can't has no deadline
	}
}

// endWait leaves the usual time for the answer, so that a caller who reads slowly gains nothing by max_wait.
func endWait(w http.ResponseWriter, longest time.Duration) {
	if longest > 0 {
		_ = http.NewResponseController(w).SetWriteDeadline(time.Now().Add(writeTimeout))
	}
}
