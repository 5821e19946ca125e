package web

import (
	"context"
	"io"
	"net/http"
	"time"
)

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
