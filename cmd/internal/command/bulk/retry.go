package bulk

import (
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/drossel-dev/drossel/cmd/internal/cli"
	"github.com/drossel-dev/drossel/cmd/internal/command/output"
	"github.com/drossel-dev/drossel/cmd/internal/command/remote"
)

const (
	// importRetryFor is how long the lines of a batch are retried while none of them succeeds.
	importRetryFor   = 2 * time.Minute
	importRetryPause = 500 * time.Millisecond
)

// sendBatch sends some lines, and records their results. It retries those that fail while a node
// restarts or is unreachable.
func (im *importer) sendBatch(ctx context.Context, batch []Line) error {
	progressed := time.Now()
	for ctx.Err() == nil {
		again, err := im.tryBatch(ctx, batch)
		if len(again) == 0 || ctx.Err() != nil {
			return err
		}
		if len(again) < len(batch) {
			progressed = time.Now()
		}
		if time.Since(progressed) >= importRetryFor {
			return fmt.Errorf("%w (gave up after %v; importing the file again is safe)", err, importRetryFor)
		}
		im.retryNotice.Do(func() {
			fmt.Fprintf(im.stderr, "drossel: retrying for up to %v: %s\n", importRetryFor,
				output.Printable(err.Error()))
		})
		batch = again
		select {
		case <-ctx.Done():
		case <-time.After(importRetryPause):
		}
	}
	return ctx.Err()
}

// tryBatch sends lines once. If the error is temporary, it also returns the lines to send again.
func (im *importer) tryBatch(ctx context.Context, batch []Line) (again []Line, err error) {
	results, err := im.Send(ctx, batch, im.dryRun)
	// A node that has never answered is more likely a wrong address.
	if remote.IsTemporary(err) && im.answered.Load() {
		return batch, err
	}
	if err != nil {
		return nil, err
	}
	im.answered.Store(true)
	var full error // waiting does not make room
	for i := range results {
		switch r := &results[i]; {
		case r.Error == nil:
			im.note(&batch[i], r)
		case r.Error.Code == "unavailable":
			again = append(again, batch[i])
			err = cli.Unknown(fmt.Errorf("%s: %s", im.at(batch[i].Number), r.Error.Message))
			if full == nil && strings.Contains(r.Error.Message, "--table-bytes") {
				full = err
			}
		default:
			im.refuse(batch[i].Number, r.Error.Message)
		}
	}
	if full != nil {
		return nil, full
	}
	return again, err
}
