package weblog

import (
	"fmt"
	"io"
	"math"
	"os"
)

// Rewind goes back to the start of a log that was read to its end. After an error the Log can only be closed.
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
		f.begin(f.formats.formats)
	}
	return err
}
