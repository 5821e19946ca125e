package weblog

import (
	"errors"
	"fmt"
	"io"
	"math"
	"os"
	"time"
)

// ErrOrder is returned by Log.Next when many requests are too far out of order to be sorted, which
// happens when overlapping logs were concatenated. Use Log.Arranged to read such a log.
var ErrOrder = errors.New("the log is not in chronological order")

const (
	maxLate    = 100             // number of late requests at which Next returns ErrOrder
	maxSkew    = 2 * time.Minute // more than a server logs its own requests out of order
	minPartLen = 10              // consecutive requests beyond maxSkew that start a new part
)

// Arranged closes l and returns a new Log that starts over. The new Log splits each file into the
// logs that were concatenated to form it, and merges these parts by time. Finding the parts takes
// one full pass over the input.
func (l *Log) Arranged() (*Log, error) {
	next := &Log{arranged: true, spools: l.spools}
	l.spools = nil
	defer l.Close()
	for _, f := range l.files {
		if err := next.addParts(f); err != nil {
			next.Close()
			return nil, err
		}
	}
	var err error
	if next.queue, err = newMerge(next.files); err != nil {
		next.Close()
		return nil, err
	}
	return next, nil
}

// addParts reopens f and adds one file to l for each log that was concatenated into f.
func (l *Log) addParts(f *file) error {
	src, err := l.reopenShared(f)
	if err != nil {
		return err
	}
	open := func(first, last int) *file {
		part := &file{
			name: f.name, label: f.label, source: io.NewSectionReader(src, 0, math.MaxInt64), client: f.client,
			first: first, last: last,
		}
		part.reset(f.detector.formats)
		return part
	}
	starts, err := open(0, math.MaxInt).partStarts()
	if err != nil {
		return err
	}
	for i, first := range starts {
		last := math.MaxInt
		if i+1 < len(starts) {
			last = starts[i+1] - 1
		}
		l.files = append(l.files, open(first, last))
	}
	return nil
}

// reopenShared returns a second handle on the contents of f, to be shared by its parts. If f is a
// pipe, it drains the pipe into the spool and returns the spool's file.
func (l *Log) reopenShared(f *file) (*os.File, error) {
	if f.spool == nil {
		src, err := os.Open(f.name)
		if err != nil {
			return nil, fmt.Errorf("access log: %w", err)
		}
		l.shared = append(l.shared, src)
		return src, nil
	}
	// A source is closed once it has been read to its end.
	if _, err := io.Copy(io.Discard, f.source); err != nil && !errors.Is(err, os.ErrClosed) {
		return nil, fmt.Errorf("%s: %w", f.name, err)
	}
	if f.spool.err != nil {
		return nil, fmt.Errorf("%w and cannot be buffered on disk for sorting; "+
			"pass the files separately instead of concatenating them: %w", ErrOrder, f.spool.err)
	}
	return f.spool.file, nil
}

// partStarts reads the whole file and returns the line numbers at which its parts start. A new part
// starts where the time jumps back by more than maxSkew and stays there.
func (f *file) partStarts() ([]int, error) {
	starts := []int{0}
	var latest, candidateLatest time.Time // latest time in the current part, and in a possible next part
	// line is the last line that was in order. behind counts the consecutive requests that lag by
	// more than maxSkew, and start is the line at which that run began.
	line := 0
	start := 0
	behind := 0
	for {
		r, err := f.next()
		if err != nil && behind > 0 {
			starts = append(starts, start)
		}
		if err != nil { // a read error is reported when the part is read again
			return starts, nil
		}
		if latest.Sub(r.At) <= maxSkew {
			if r.At.After(latest) {
				latest = r.At
			}
			line, behind = r.Line, 0
			continue
		}
		if behind == 0 {
			start, candidateLatest = line+1, r.At
		}
		if r.At.After(candidateLatest) {
			candidateLatest = r.At
		}
		behind++
		if behind == minPartLen {
			starts = append(starts, start)
			latest = candidateLatest
			line = r.Line
			behind = 0
		}
	}
}

// A spool copies standard input or a pipe to a temporary file, so that it can be read twice.
type spool struct {
	file *os.File
	err  error // first error in creating or writing file
}

func newSpool() *spool {
	s := &spool{}
	s.file, s.err = os.CreateTemp("", "drossel-replay-")
	return s
}

// Write never fails, because most logs are in order and never need the spool. An error is kept in
// s.err.
func (s *spool) Write(b []byte) (int, error) {
	if s.err == nil {
		_, s.err = s.file.Write(b)
	}
	return len(b), nil
}

func (s *spool) close() {
	if s.file != nil {
		s.file.Close()
		os.Remove(s.file.Name()) // best effort: the file is in the temporary directory
	}
}
