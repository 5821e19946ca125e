package thresholds

import (
	"bytes"
	"encoding/json"
	"errors"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"
	"sync"
	"time"

	"github.com/drossel-dev/drossel/node/internal/base/stall"
)

// The journal has one key in each line, as JSON. While it is compacted, its former content is in a second file.
const journalName, formerName = "watched.jsonl", "watched.old.jsonl"

// journalTimeout is how long a request waits for a write, which normally only reaches the page cache.
const journalTimeout = 250 * time.Millisecond

// A journal lets the next process finish the watch list of one that was killed. It is not synced, because
// requests wait for its writes.
type journal struct {
	disk stall.Guard
	log  *slog.Logger

	mu        sync.Mutex
	file      *os.File // nil until the first write
	lines     int      // in both files
	hasFormer bool     // the second file is still needed
	failing   bool     // the last write has failed
	closed    bool
}

func (j *journal) path(name string) string { return filepath.Join(j.disk.Dir, name) }

// recover returns the keys of an earlier process. It skips lines that a crash has torn.
func (j *journal) recover() (keys []*key) {
	for _, name := range []string{journalName, formerName} {
		text, err := os.ReadFile(j.path(name))
		if !errors.Is(err, fs.ErrNotExist) {
			j.report(err)
		}
		j.hasFormer = err == nil && name == formerName
		for line := range bytes.Lines(text) {
			if k := new(key); json.Unmarshal(line, k) == nil {
				keys = append(keys, k)
			}
			j.lines++
		}
	}
	return keys
}

// append writes keys, and reports whether it has succeeded.
func (j *journal) append(keys ...*key) bool {
	if len(keys) == 0 {
		return true
	}
	var text []byte
	for _, k := range keys {
		line, _ := json.Marshal(k)                 // it has only strings and integers
		text = append(append(text, '\n'), line...) // the previous line may be torn
	}
	j.mu.Lock()
	defer j.mu.Unlock()
	if j.closed {
		return false
	}
	var err error
	if j.file == nil {
		err = j.openFile()
	}
	if file := j.file; err == nil {
		err = j.disk.Do(func() error {
			_, err := file.Write(text)
			return err
		}, nil)
	}
	j.lines += len(keys)
	j.report(err)
	return err == nil
}

func (j *journal) openFile() error {
	var file *os.File
	err := j.disk.Do(func() (err error) {
		file, err = os.OpenFile(j.path(journalName), os.O_WRONLY|os.O_CREATE|os.O_APPEND, 0o600)
		return err
	}, func() { file.Close() })
	if err == nil {
		j.file = file
	}
	return err
}

// report logs the first of consecutive errors.
func (j *journal) report(err error) {
	if err != nil && !j.failing {
		j.log.Error("the journal of watched quotas is unusable, so a crash may delay threshold notifications until "+
			"the key's next request. Check the disk", "error", err)
	}
	j.failing = err != nil
}

// compact replaces the journal by the keys from list, if most of its lines are obsolete. listed is about how
// many keys that are. Calls must not overlap, but append may be called meanwhile.
func (j *journal) compact(listed int, list func() []*key) {
	j.mu.Lock()
	due := j.lines > 2*listed && !j.closed
	if due && !j.hasFormer {
		j.closeFile()
		j.lines = 0
		rename := func() error { return os.Rename(j.path(journalName), j.path(formerName)) }
		err := j.disk.Do(rename, nil)
		j.hasFormer = err == nil || errors.Is(err, stall.ErrHung) // it may still happen
	}
	j.mu.Unlock()
	remove := func() error { return os.RemoveAll(j.path(formerName)) }
	if due && j.append(list()...) && j.disk.Do(remove, nil) == nil {
		j.hasFormer = false // only compact and recover use it
	}
}

func (j *journal) isEmpty() bool {
	j.mu.Lock()
	defer j.mu.Unlock()
	return j.lines == 0
}

func (j *journal) closeFile() {
	if j.file != nil {
		j.file.Close()
		j.file = nil
	}
}

func (j *journal) close() {
	j.mu.Lock()
	defer j.mu.Unlock()
	j.closeFile()
	j.closed = true
}
