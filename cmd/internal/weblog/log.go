package weblog

import (
	"fmt"
	"io"
	"math"
	"net/netip"
	"os"
	"slices"
	"time"
)

// Options configure how a log is read. The zero value detects the format of each line.
type Options struct {
	// Format is a format name, or an nginx or Apache format string. "" and "auto" accept all known
	// formats.
	Format string
	// Client selects the client address if a line has two. The default is Auto.
	Client Client
	// TrustedNetworks are those of proxies. The default is all private networks.
	TrustedNetworks []netip.Prefix
}

// A Log reads the requests of one or more files in chronological order.
//
// Servers log a request when it ends but record when it began, so logs are only roughly sorted. A
// Log sorts them in a sliding window of at most 65,536 requests or 64 MiB. A request that is too
// late for the window gets the time of its predecessor. If there are many such requests, Next
// returns ErrOrder. To allow a second pass, standard input and pipes are copied to temporary files.
type Log struct {
	files  []*file
	queue  merge
	window window
	err    error // read error or io.EOF, returned once the window is empty
	last   time.Time
	late   int64

	arranged bool
	spools   []*spool   // spools of files, owned by the Log
	shared   []*os.File // handles shared by the parts of a file
}

// A Summary describes the input read so far.
type Summary struct {
	// Files lists the files in the order given to Open.
	Files []FileSummary
	// Entries counts requests, and Skipped counts unparsable lines. Blank lines and W3C directives
	// count as neither.
	Entries, Skipped int64
	// Bad holds up to five of the first unparsable lines.
	Bad []BadLine
	// Late counts requests that came too late to be put in order.
	Late int64
	// Forwarded counts requests whose client address came from a header such as X-Forwarded-For.
	// Unused counts requests whose header was ignored because the peer is not a trusted proxy.
	Forwarded, Unused int64
	// Chained counts requests whose header has further addresses before the chosen one, which may
	// therefore belong to a CDN.
	Chained int64
	// Private counts requests from private addresses without such a header. These addresses may
	// belong to proxies.
	Private int64
}

// A FileSummary describes one file.
type FileSummary struct {
	// Name is the file name, or "standard input".
	Name string
	// Formats describes the formats of the file's lines, most frequent first.
	Formats []string
	// Entries and Skipped count as in Summary.
	Entries, Skipped int64
}

// A BadLine is a line that could not be parsed.
type BadLine struct {
	// File is the file name if several files are read, and "" otherwise.
	File string
	// Number is the 1-based line number.
	Number int
	// Why is the parse error.
	Why string
	// Excerpt is the start of the line: at most 80 printable characters.
	Excerpt string
}

const (
	maxBadLines  = 5
	excerptChars = 80
)

// Open opens the named files and reads the first request of each. The name "-" stands for stdin.
// The caller must close the Log.
func Open(names []string, stdin io.Reader, opt Options) (*Log, error) {
	formats, err := formatsFor(opt.Format)
	if err != nil {
		return nil, err
	}
	if opt.Client == "" {
		opt.Client = Auto
	}
	if err := opt.Client.Valid(); err != nil {
		return nil, err
	}
	l := &Log{}
	for _, name := range names {
		f, err := openFile(name, stdin, formats, clientRule{opt.Client, opt.TrustedNetworks})
		if err != nil {
			l.Close()
			return nil, err
		}
		if len(names) > 1 {
			f.label = f.name
		}
		if f.spool != nil {
			l.spools = append(l.spools, f.spool)
		}
		l.files = append(l.files, f)
	}
	if l.queue, err = newMerge(l.files); err != nil {
		l.Close()
		return nil, err
	}
	return l, nil
}

// Next returns the next request, or io.EOF after the last. The caller owns the entry.
//
// After ErrOrder, start over with Arranged. Any other error is final. It names the file and wraps
// lines.ErrCorrupt, lines.ErrCompression or the source's error.
func (l *Log) Next() (*Entry, error) {
	for l.err == nil && !l.window.full() {
		var r request
		if r, l.err = l.queue.next(); l.err == nil {
			l.window.put(r)
		}
	}
	if l.window.empty() {
		return nil, l.err
	}
	e := l.window.take()
	if e.At.Before(l.last) {
		e.At = l.last
		l.late++
		if l.late == maxLate && !l.arranged {
			return nil, ErrOrder
		}
	}
	l.last = e.At
	return e, nil
}

// Summary describes the input read so far.
func (l *Log) Summary() Summary {
	sum := Summary{Late: l.late}
	for _, f := range l.files {
		sum.add(FileSummary{Name: f.name, Formats: f.detector.titles(), Entries: f.entries, Skipped: f.skipped})
		sum.Entries += f.entries
		sum.Skipped += f.skipped
		sum.Forwarded += f.origins[fromHeader] + f.origins[fromChain]
		sum.Chained += f.origins[fromChain]
		sum.Unused += f.origins[headerUnused]
		sum.Private += f.origins[fromPrivate]
		sum.Bad = append(sum.Bad, f.bad[:min(len(f.bad), maxBadLines-len(sum.Bad))]...)
	}
	return sum
}

// add appends f, or merges it into the last element if both are parts of the same file.
func (sum *Summary) add(f FileSummary) {
	if n := len(sum.Files); n > 0 && sum.Files[n-1].Name == f.Name {
		last := &sum.Files[n-1]
		last.Entries += f.Entries
		last.Skipped += f.Skipped
		for _, format := range f.Formats {
			if !slices.Contains(last.Formats, format) {
				last.Formats = append(last.Formats, format)
			}
		}
		return
	}
	sum.Files = append(sum.Files, f)
}

// Close closes the files. Standard input stays open.
func (l *Log) Close() {
	for _, f := range l.files {
		f.close()
	}
	for _, f := range l.shared {
		f.Close()
	}
	for _, s := range l.spools {
		s.close()
	}
}

// Rewind restarts a log that has been read to its end. After an error, the Log can only be closed.
func (l *Log) Rewind() (err error) {
	for _, f := range l.files {
		if err := f.reopen(); err != nil {
			return fmt.Errorf("read %s a second time: %w", f.name, err)
		}
	}
	*l = Log{files: l.files, arranged: l.arranged, spools: l.spools, shared: l.shared}
	l.queue, err = newMerge(l.files)
	return err
}

// reopen restarts f after it has been read to its end.
func (f *file) reopen() (err error) {
	f.close()
	switch part, isPart := f.source.(*io.SectionReader); {
	case isPart:
		_, err = part.Seek(0, io.SeekStart)
	case f.spool != nil:
		f.source, err = io.NewSectionReader(f.spool.file, 0, math.MaxInt64), f.spool.err
	default:
		f.opened, err = os.Open(f.name)
		f.source = f.opened
	}
	if err == nil {
		f.reset(f.detector.formats)
	}
	return err
}
