package meter

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"
)

// format is the version of journals.
const format = 1

// record is one line of a journal. Ends and Uses may come together; the others come alone.
type record struct {
	Header  *header  `json:",omitempty"`
	Ceiling *ceiling `json:",omitempty"`
	Waits   *waiter  `json:",omitempty"`
	Ends    *uint64  `json:",omitempty"` // the number of a waiter
	Uses    []Use    `json:",omitempty"`
}

// ceiling bounds what the interval has in memory alone.
type ceiling struct {
	Of   measure
	Most int64
}

func encode(r record) []byte {
	text, _ := json.Marshal(r) // it has only texts, numbers and times of today
	return appendLine(nil, text)
}

// journal is the file that an interval is recovered from. Meter.mu guards writes. A nil journal is empty.
type journal struct {
	file    *os.File
	dir     string
	carried int64 // bytes that it began with
	size    atomic.Int64

	mu     sync.Mutex // guards:
	synced int64
}

// write appends a line to the journal. The first one begins the journal with its header and all waiters. The meter is locked.
func (m *Meter) write(line []byte) error {
	if m.ended {
		return errClosed
	}
	err := m.openJournal()
	if err == nil {
		err = m.now.journal.append(line)
	}
	if err != nil {
		m.failedWrite(err)
	}
	return err
}

func (m *Meter) openJournal() error {
	if m.now.journal != nil {
		return nil
	}
	file, err := os.OpenFile(m.spool.path(m.now.name()+journalEnding), os.O_WRONLY|os.O_CREATE|os.O_TRUNC, 0o600)
	if err != nil {
		return err
	}
	j := &journal{file: file, dir: m.cfg.Dir}
	if err = j.append(encode(record{Header: &m.now.header})); err == nil {
		var lines []byte
		for _, w := range m.waiting {
			lines = append(lines, w.line...)
		}
		err = j.append(lines)
	}
	if err != nil {
		j.close()
		return err
	}
	j.carried, m.now.journal = j.size.Load(), j
	return nil
}

// carryOver puts all waiters into the present journal, so that earlier ones can go.
func (m *Meter) carryOver() (err error) {
	m.mu.Lock()
	if len(m.waiting) > 0 {
		err = m.openJournal()
	}
	j := m.now.journal
	m.mu.Unlock()
	return cmp.Or(err, j.sync())
}

// append writes all lines or none.
func (j *journal) append(lines []byte) error {
	if _, err := j.file.WriteAt(lines, j.size.Load()); err != nil {
		return errors.Join(err, j.file.Truncate(j.size.Load()))
	}
	j.size.Add(int64(len(lines)))
	return nil
}

// grown is how much was appended since it began.
func (j *journal) grown() int64 {
	if j == nil {
		return 0
	}
	return j.size.Load() - j.carried
}

func (j *journal) sync() error {
	if j == nil {
		return nil
	}
	wanted := j.size.Load()
	j.mu.Lock()
	defer j.mu.Unlock()
	if j.synced >= wanted {
		return nil
	}
	size := j.size.Load()
	if err := j.file.Sync(); err != nil {
		return err
	}
	if j.synced == 0 {
		syncDir(j.dir)
	}
	j.synced = size
	return nil
}

// close is called when the journal is no longer needed.
func (j *journal) close() {
	if j != nil {
		j.mu.Lock()
		defer j.mu.Unlock()
		j.synced = j.size.Load()
		j.file.Close()
	}
}

// streamTime is the length of the time with which the name of a stream begins: milliseconds, in hexadecimal.
const streamTime = 11

// recover reads the journals that earlier processes have left, and begins a stream that sorts after theirs.
func (m *Meter) recover() error {
	files, err := os.ReadDir(m.cfg.Dir)
	if err != nil {
		return err
	}
	begun := time.Now().UnixMilli()
	for _, f := range files {
		var h header
		if _, err := fmt.Sscanf(f.Name(), "%19s-%d.", &h.Stream, &h.File); err != nil || len(h.Stream) < streamTime {
			continue
		}
		if at, err := strconv.ParseInt(h.Stream[:streamTime], 16, 64); err == nil {
			begun = max(begun, at+1)
		}
		if f.Name() != h.name()+journalEnding {
			continue
		}
		iv, err := m.replay(h)
		if err != nil {
			return err
		}
		if slices.ContainsFunc(files, func(f os.DirEntry) bool { return strings.HasPrefix(f.Name(), h.name()+eventsEnding) }) {
			iv.cells, iv.lost = nil, nil // the process has ended between writing the events and removing the journal
		}
		m.closed = append(m.closed, iv)
	}
	m.begin(fmt.Sprintf("%0*x%08x", streamTime, begun, rand.Uint32()), 1, 1)
	return nil
}

// replay returns what a journal has of its interval, and takes over its waiters. h is what the name of the file says.
func (m *Meter) replay(h header) (*interval, error) {
	now := time.Now().UTC().Truncate(time.Second)
	h.Batch, h.Start, h.Window = h.File, now, now.Unix() // in case the header is damaged
	iv, path, damaged := newInterval(h), m.spool.path(h.name()+journalEnding), 0
	iv.end = now
	for line, err := range lines(path, 0) {
		if err != nil {
			return nil, err
		}
		var r record
		switch text, ok := checked(line); {
		case line[len(line)-1] != '\n': // the process has ended while it wrote, and has told nobody
		case !ok || json.Unmarshal(text, &r) != nil:
			damaged++
		case r.Header != nil && r.Header.Format > format:
			return nil, fmt.Errorf("%s was written by a later version: start that version, and end it with SIGTERM", path)
		case r.Header != nil:
			iv.Batch, iv.Start, iv.Window = r.Header.Batch, r.Header.Start, r.Header.Window
		case r.Ceiling != nil:
			iv.lost[r.Ceiling.Of] = r.Ceiling.Most
		case r.Waits != nil:
			r.Waits.line, r.Waits.recovered = line, true
			m.waiting[r.Waits.Number] = r.Waits
		default:
			if r.Ends != nil {
				delete(m.waiting, *r.Ends)
			}
			iv.add(r.Uses)
		}
	}
	m.keepDamaged(path, damaged)
	return iv, nil
}
