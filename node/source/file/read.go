package file

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"

	"github.com/drossel-dev/drossel/bucket/policy"
	"github.com/drossel-dev/drossel/node/source"
)

// read reads the file, and turns a failure into an error of package source.
func read(path string) reading {
	found, err := readFile(path)
	switch {
	case errors.Is(err, fs.ErrNotExist):
		err = fmt.Errorf("policy file %s is %w: %w; create it; the current policies stay in force",
			path, source.ErrMissing, err)
	case err != nil:
		err = fmt.Errorf("policy file %s is %w: %w; make it readable for user ID %d; "+
			"the current policies stay in force",
			path, source.ErrUnreadable, err, os.Getuid())
	}
	return reading{true, found, err}
}

// readFile reads a file, up to one byte more than policy.MaxTextBytes.
func readFile(path string) (source.Found, error) {
	info, err := os.Stat(path)
	if err != nil {
		return source.Found{}, err
	}
	if !info.Mode().IsRegular() { // reading a pipe would block until something writes to it
		return source.Found{}, errors.New("it is not a regular file")
	}
	f, err := os.Open(path)
	if err != nil {
		return source.Found{}, err
	}
	defer f.Close()
	if info, err = f.Stat(); err != nil { // again, because the file may have been replaced since os.Stat
		return source.Found{}, err
	}
	text, err := io.ReadAll(io.LimitReader(f, policy.MaxTextBytes+1))
	if err != nil {
		return source.Found{}, err
	}
	return source.Found{Name: path, Text: text, Revision: uint64(max(info.ModTime().UnixMilli(), 0))}, nil
}

// A reading is the result of reading the file once: a text or an error. The zero value means that
// the file has not been read.
type reading struct {
	valid bool
	found source.Found
	err   error
}

func (a reading) same(b reading) bool {
	if !a.valid || !b.valid || (a.err == nil) != (b.err == nil) {
		return false
	}
	if a.err != nil {
		return a.err.Error() == b.err.Error()
	}
	return bytes.Equal(a.found.Text, b.found.Text)
}

func (a reading) report(r *source.Reporter) {
	if a.err != nil {
		r.Failed(a.err)
		return
	}
	r.Found(a.found)
}

// A debouncer accepts a reading once it has been seen twice in a row, and differs from the last
// accepted one. So a partly written file is not reported, and a file that is being replaced is not
// reported as missing.
type debouncer struct {
	last, accepted reading
}

// A verdict is the debouncer's decision about a reading.
type verdict uint8

const (
	unchanged verdict = iota // the same as the accepted reading
	unsettled                // read the file again
	changed                  // newly accepted
)

func (s *debouncer) observe(r reading) verdict {
	last := s.last
	s.last = r
	switch {
	case r.same(s.accepted):
		return unchanged
	case r.same(last):
		s.accepted = r
		return changed
	}
	return unsettled
}
