package shed

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"net/http"

	"github.com/drossel-dev/drossel/transport/door"
)

// ErrBusyFinal refuses the checks of callers that would repeat an UNAVAILABLE check. They treat it like the
// timeout that it prevents.
var ErrBusyFinal = fmt.Errorf("%w: %w are in flight: give the nodes more CPU, or add nodes",
	context.DeadlineExceeded, door.ErrOverloaded)

// maxScan is the size of the largest batch that is refused as a whole.
const maxScan = 1 << 20

// A batchState tells how the checks of an HTTP batch are treated. It is a context's value for batchKey.
type batchState int

const (
	batchAdmitted batchState = iota + 1 // none is refused
	batchScreened                       // each may be refused
)

type batchKey struct{}

// AdmitBatch admits or refuses a batch of the HTTP API before it is decoded, because decoding and answering
// a check costs about as much as deciding it. It returns the context for the batch.
func (g *Gate) AdmitBatch(r *http.Request) (context.Context, error) {
	state := batchAdmitted
	if g.isFull() {
		if !mayReportUsage(r) {
			g.countRefusal()
			return nil, ErrBusyFinal
		}
		state = batchScreened
	}
	return context.WithValue(r.Context(), batchKey{}, state), nil
}

// mayReportUsage reports whether a batch may have a refund or a cost. The body can be read again afterwards.
func mayReportUsage(r *http.Request) bool {
	body, err := io.ReadAll(io.LimitReader(r.Body, maxScan))
	r.Body = struct {
		io.Reader
		io.Closer
	}{io.MultiReader(bytes.NewReader(body), r.Body), r.Body}
	if err != nil || len(body) == maxScan {
		return true
	}
	return bytes.Contains(body, []byte(`"refund"`)) || bytes.Contains(body, []byte(`"cost`))
}
