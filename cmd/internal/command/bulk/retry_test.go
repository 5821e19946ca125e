package bulk

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"testing"
	"testing/synctest"
	"time"

	"github.com/drossel-dev/drossel/cmd/internal/command/remote"
	"github.com/drossel-dev/drossel/test/machine"
)

func TestImportRetries(t *testing.T) {
	down := remote.Client{Addr: machine.ClosedAddr(t)}.Ask(t.Context(), http.MethodGet, "/", nil, nil)
	const almost = importRetryFor - time.Second
	for name, c := range map[string]struct {
		message  string // the error of line 2 during the outage
		err      error  // or that of the request
		answered bool
		outage   time.Duration
		applied  int
		took     time.Duration
	}{
		"owner returns":    {message: "unreachable", outage: almost, applied: 3, took: almost},
		"owner stays away": {message: "unreachable", outage: time.Hour, applied: 2, took: importRetryFor},
		"full table":       {message: "raise --table-bytes", outage: time.Hour, applied: 2},
		"node restarts":    {err: down, answered: true, outage: almost, applied: 3, took: almost},
		"wrong address":    {err: down, outage: time.Hour},
		"revoked token":    {err: errors.New("unauthorized"), answered: true, outage: time.Hour},
	} {
		synctest.Test(t, func(t *testing.T) {
			began := time.Now()
			im := &importer{stderr: io.Discard}
			im.answered.Store(c.answered)
			im.Send = func(_ context.Context, batch []Line, _ bool) ([]Result, error) {
				results := make([]Result, len(batch))
				if time.Since(began) >= c.outage {
					return results, nil
				}
				for i := range batch {
					if batch[i].Number == 2 {
						json.Unmarshal(fmt.Appendf(nil, `{"error": {"code": "unavailable", "message": %q}}`, c.message), &results[i])
					}
				}
				return results, c.err
			}
			err := im.sendBatch(t.Context(), []Line{{Number: 1}, {Number: 2}, {Number: 3}})
			if im.Applied != c.applied || (err == nil) != (c.applied == 3) || time.Since(began) != c.took {
				t.Errorf("%s: %d lines applied after %v: %v", name, im.Applied, time.Since(began), err)
			}
		})
	}
}
