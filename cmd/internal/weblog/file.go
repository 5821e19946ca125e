package weblog

import (
	"bytes"
	"fmt"
	"io"
	"os"
	"strings"

	"github.com/drossel-dev/drossel/cmd/internal/lines"
)

// stdinName is the file name shown for standard input.
const stdinName = "standard input"

// A request is an entry and the length of its line. The entry's strings may keep the whole line in
// memory.
type request struct {
	*Entry
	size int
}

// A file reads the requests of one log file in the order of its lines.
type file struct {
	name   string
	label  string // the name if there are several files, else ""
	source io.Reader
	opened *os.File // the source, if this file must close it
	spool  *spool   // copy of the input, if the source cannot be read twice
	client clientRule

	first, last int // range of lines to read; last is 0 for all

	lines    *lines.Reader
	detector *detector
	parts    []string // the unread parts of a line with several requests

	entries, skipped int64
	errorEntries     int64             // lines that are left out because they repeat a request
	origins          [numOrigins]int64 // entries by the origin of their address
	bad              []BadLine         // the first few lines that could not be parsed
}

// openFile opens the named file, or uses stdin if name is "-".
func openFile(name string, stdin io.Reader, formats []format, client clientRule) (*file, error) {
	f := &file{name: name, source: stdin, client: client}
	regular := false
	if name == "-" {
		f.name = stdinName
	} else {
		opened, err := os.Open(name)
		if err != nil {
			return nil, fmt.Errorf("access log: %w", err)
		}
		f.source, f.opened = opened, opened
		info, err := opened.Stat()
		regular = err == nil && info.Mode().IsRegular()
	}
	if !regular {
		f.spool = newSpool()
		f.source = io.TeeReader(f.source, f.spool)
	}
	f.reset(formats)
	return f, nil
}

// reset clears the parser state and the counts, and continues at the current position of f.source.
func (f *file) reset(formats []format) {
	*f = file{
		name: f.name, label: f.label, source: f.source, opened: f.opened, spool: f.spool,
		client: f.client, first: f.first, last: f.last,
		lines: lines.NewReader(f.source), detector: newDetector(formats),
	}
}

// rewind seeks to the start of a regular file and reports whether it succeeded.
func (f *file) rewind() bool {
	if f.opened == nil || f.spool != nil {
		return false
	}
	if _, err := f.opened.Seek(0, io.SeekStart); err != nil {
		return false
	}
	f.lines.Close()
	f.reset(f.detector.formats)
	return true
}

// next returns the next request, or io.EOF.
func (f *file) next() (request, error) {
	for {
		line, isPart, err := f.nextLine()
		if err != nil {
			return request{}, err
		}
		if strings.TrimSpace(line) == "" {
			continue
		}
		f.detector.layers.cut(line)
		if !isPart {
			if f.parts = f.detector.layers.split(); f.parts != nil {
				continue
			}
		}
		s := new(record)
		switch err := f.detector.parse(s); err {
		case nil:
			f.origins[s.setClient(f.client)]++
			f.entries++
			s.File, s.Line = f.label, f.lines.Number()
			return request{&s.Entry, len(line)}, nil
		case errNoRequest:
		case errErrorEntry:
			f.errorEntries++
		default:
			f.skip(err.Error(), []byte(line))
		}
	}
}

// nextLine returns the next part of the current line, or else the next line within f's range.
func (f *file) nextLine() (text string, isPart bool, err error) {
	if len(f.parts) > 0 {
		text, f.parts = f.parts[0], f.parts[1:]
		return text, true, nil
	}
	for {
		line, long, err := f.lines.Next()
		switch {
		case err == io.EOF || err == nil && f.last > 0 && f.lines.Number() > f.last:
			if f.entries == 0 && f.errorEntries > 0 { // they repeat nothing
				f.skip(errErrorEntry.Error(), nil)
				f.skipped, f.errorEntries = f.skipped+f.errorEntries-1, 0
			}
			f.close() // there may be thousands of others
			return "", false, io.EOF
		case err != nil:
			return "", false, fmt.Errorf("access log %s: %w", f.name, err)
		case f.lines.Number() < f.first:
			if bytes.HasPrefix(line, []byte("#")) { // a W3C directive applies to the lines after it
				_ = f.detector.read(string(line), new(record))
			}
		case long:
			f.skip(fmt.Sprintf("longer than %d bytes", lines.Max), line)
		default:
			return string(line), false, nil
		}
	}
}

// skip records a line that could not be parsed.
func (f *file) skip(why string, line []byte) {
	f.skipped++
	if len(f.bad) < maxBadLines {
		start := line[:min(len(line), 4*(excerptChars+1))] // enough for one character more than is shown
		f.bad = append(f.bad, BadLine{
			File: f.label, Number: f.lines.Number(), Why: why, Excerpt: Printable(string(start), excerptChars),
		})
	}
}

// close releases the file's resources. It is idempotent.
func (f *file) close() {
	f.lines.Close()
	if f.opened != nil {
		f.opened.Close() // read-only, so the error is irrelevant
	}
}
