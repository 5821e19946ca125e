package web

import (
	"context"
	"io"
	"net/http"
	"time"
)

// Upgrade reports and finalizes the cluster version. Results are encoded with encoding/json. An error
// wraps ErrConflict or a sentinel of package policy. The methods are called concurrently.
type Upgrade interface {
	// Status describes the cluster version at all members.
	Status(ctx context.Context) (any, error)
	// Finalize raises it to the latest one.
	Finalize(ctx context.Context) (any, error)
}

func (s *server) upgrade(route func(method, path string, h http.HandlerFunc), u Upgrade) {
	route(http.MethodGet, "/v1/upgrade", func(w http.ResponseWriter, r *http.Request) {
		out, err := u.Status(r.Context())
		s.reply(w, r, out, err)
	})
	finalize := func(w http.ResponseWriter, r *http.Request, _ *struct{}) {
		out, err := u.Finalize(r.Context())
		s.reply(w, r, out, err)
	}
	route(http.MethodPost, "/v1/upgrade/finalize", jsonHandler(s, maxCheckBytes, fields[struct{}]{}, finalize))
}

// backupTimeout is how long a backup may pause between two writes, or wait for its reader.
const backupTimeout = time.Minute

func (s *server) backup(write func(context.Context, io.Writer) error) http.HandlerFunc {
	return jsonHandler(s, maxCheckBytes, fields[struct{}]{}, func(w http.ResponseWriter, r *http.Request, _ *struct{}) {
		out := &download{w: w}
		err := write(r.Context(), out)
		switch {
		case err == nil:
		case !out.begun:
			s.fail(w, r, err)
		default:
			panic(http.ErrAbortHandler) // the status has been sent, so only a broken response shows the failure
		}
	})
}

// A download is a response that is not buffered, and may take any time while it makes progress.
type download struct {
	w     http.ResponseWriter
	begun bool
}

func (d *download) Write(p []byte) (int, error) {
	if !d.begun {
		d.begun = true
		d.w.Header().Set("Content-Type", "application/gzip")
		d.w.Header().Set("Cache-Control", "no-store")
	}
	// Not all writers support deadlines and flushing. A broken connection fails the next write.
	control := http.NewResponseController(d.w)
	_ = control.SetWriteDeadline(time.Now().Add(backupTimeout))
	n, err := d.w.Write(p)
	_ = control.Flush()
	return n, err
}
