package meter

import (
	"bufio"
	"bytes"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"iter"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"sync/atomic"
	"time"
)

// File names in the meter's directory. DESIGN.md describes the files.
const (
	journalSuffix = ".journal"
	eventsSuffix  = ".events." // followed by the number of delivered bytes
	restMark      = "-rest-"   // marks the unacknowledged rest of a batch, which sorts before its source file
	refusedName   = "refused.jsonl"
	resendName    = "resend.jsonl"
	temporaryName = "unfinished" // the events of an interval, while they are written
	lockName      = "lock"
)

// The spool is the on-disk queue of undelivered events, with one file per interval.
type spool struct {
	dir    string
	bytes  atomic.Int64 // total size, as of the last call of list
	oldest atomic.Int64 // Unix time of the oldest undelivered event, or 0
}

// A spoolFile is a file of events in the spool.
type spoolFile struct {
	name string // without the suffix
	sent int64  // delivered bytes
}

func (f spoolFile) file() string { return f.name + eventsSuffix + strconv.FormatInt(f.sent, 10) }

func (s *spool) path(name string) string { return filepath.Join(s.dir, name) }

func (s *spool) age() time.Duration {
	if at := s.oldest.Load(); at != 0 {
		return time.Since(time.Unix(at, 0))
	}
	return 0
}

// list returns the spool's files, oldest first, and updates s.bytes.
func (s *spool) list() (all []spoolFile, err error) {
	files, err := os.ReadDir(s.dir)
	size := int64(0)
	for _, f := range files {
		name, rest, _ := strings.Cut(f.Name(), eventsSuffix)
		if sent, err := strconv.ParseInt(rest, 10, 64); err == nil && sent >= 0 {
			all = append(all, spoolFile{name, sent})
		} else if name != refusedName {
			continue
		}
		if info, err := f.Info(); err == nil { // else it has just been delivered
			size += info.Size()
		}
	}
	s.bytes.Store(size)
	return all, err
}

// put adds or replaces a file atomically. Each goroutine uses its own temporary name.
func (s *spool) put(name, temporary string, events iter.Seq[[]byte]) error {
	unfinished := s.path(temporary)
	file, err := os.OpenFile(unfinished, os.O_WRONLY|os.O_CREATE|os.O_TRUNC, 0o600)
	if err != nil {
		return err
	}
	defer os.Remove(unfinished)
	w := bufio.NewWriterSize(file, 64<<10)
	for text := range events {
		if _, err := w.Write(appendLine(w.AvailableBuffer(), text)); err != nil {
			break // Flush returns the error again
		}
	}
	if err := errors.Join(w.Flush(), file.Sync(), file.Close()); err != nil {
		return err
	}
	defer syncDir(s.dir)
	return os.Rename(unfinished, s.path(spoolFile{name: name}.file()))
}

// syncDir makes a directory's entries survive a power loss. It ignores errors, because not all
// systems support it.
func syncDir(name string) {
	if dir, err := os.Open(name); err == nil {
		_ = dir.Sync()
		dir.Close()
	}
}

// appendLine appends a line to b that consists of the checksum of text, a space, and text.
func appendLine(b, text []byte) []byte {
	return append(append(fmt.Appendf(b, "%08x ", crc32.ChecksumIEEE(text)), text...), '\n')
}

// parseLine returns the text of a line from appendLine, and reports whether its checksum matches.
func parseLine(line []byte) (text []byte, ok bool) {
	head, text, _ := bytes.Cut(bytes.TrimSuffix(line, []byte("\n")), []byte(" "))
	sum, err := strconv.ParseUint(string(head), 16, 32)
	return text, err == nil && uint32(sum) == crc32.ChecksumIEEE(text)
}

// lines yields the lines of a file from an offset, each with its newline if it has one.
func lines(path string, from int64) iter.Seq2[[]byte, error] {
	return func(yield func([]byte, error) bool) {
		file, err := os.Open(path)
		if err != nil {
			yield(nil, err)
			return
		}
		defer file.Close()
		_, err = file.Seek(from, io.SeekStart)
		for r := bufio.NewReaderSize(file, 64<<10); err == nil; {
			var line []byte
			line, err = r.ReadBytes('\n')
			if len(line) > 0 && (err == nil || err == io.EOF) && !yield(line, nil) {
				return
			}
		}
		if err != io.EOF {
			yield(nil, err)
		}
	}
}

// preserveDamaged hard-links a file for later inspection and logs an error, if any of its lines
// were unreadable.
func (m *delivery) preserveDamaged(path string, lines int) {
	if lines == 0 {
		return
	}
	m.damaged.Add(uint64(lines))
	args := []any{"lines", lines, "file", path + ".damaged"}
	if err := os.Link(path, path+".damaged"); err != nil && !os.IsExist(err) {
		args = append(args, "not_kept", err)
	}
	m.cfg.Logger.Error(m.kind.damaged+". The other lines are delivered. "+
		"Check the disk, and inspect the file", args...)
}
