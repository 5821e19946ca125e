package server

import (
	"context"
	"errors"
	"io"
	"log/slog"
	"slices"
	"strings"
	"sync/atomic"

	"github.com/drossel-dev/drossel/node/keyfiles"
	"github.com/drossel-dev/drossel/node/meter"
)

// A reloadingSink replaces its sink when the files with its credentials change, so that delivery
// continues after a rotation.
type reloadingSink struct {
	files   keyfiles.Follower
	current atomic.Value // a meter.Sink
}

// openReloadingSink is openSink, but follows the credentials of a remote receiver.
func (f *meteringFlags) openReloadingSink(stdout io.Writer, log *slog.Logger) (meter.Sink, error) {
	names := slices.DeleteFunc([]string{f.tokenFile, f.ca, f.cert, f.key}, func(name string) bool { return name == "" })
	if len(keyfiles.Lasting(names...)) == 0 || f.sink == "stdout" || strings.HasPrefix(f.sink, "file") {
		return f.openSink(stdout)
	}
	s := new(reloadingSink)
	reopen := func([][]byte) error {
		sink, err := f.openSink(stdout)
		if err == nil {
			previous, _ := s.current.Swap(sink).(meter.Sink)
			closeSink(previous)
		}
		return err
	}
	s.files = keyfiles.Follower{Names: names, Logger: log, Use: reopen}
	texts, _ := keyfiles.Read(names...) // openSink reports the error, with the name of the flag
	s.files.Began(texts)
	if err := reopen(texts); err != nil {
		return nil, err
	}
	return s, nil
}

// Send implements meter.Sink.
func (s *reloadingSink) Send(ctx context.Context, events []meter.Event) ([]meter.Refusal, error) {
	s.files.Look()
	refused, err := s.current.Load().(meter.Sink).Send(ctx, events)
	if p, ok := errors.AsType[*meter.PartialError](err); ok {
		p.Sink = s // or the meter would ignore the acknowledgements
	}
	return refused, err
}

// Close closes the current sink.
func (s *reloadingSink) Close() { closeSink(s.current.Load().(meter.Sink)) }

// A lineWriter ends a line that a failed write has left incomplete, as on a full disk. Otherwise the
// first event of the retry would be joined to it, and be lost.
type lineWriter struct {
	to   io.Writer
	torn bool
}

func (w *lineWriter) Write(lines []byte) (int, error) {
	if w.torn {
		if _, err := io.WriteString(w.to, "\n"); err != nil {
			return 0, err
		}
	}
	n, err := w.to.Write(lines)
	w.torn = n > 0 && lines[n-1] != '\n'
	return n, err
}
