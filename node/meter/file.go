package meter

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"time"
)

// Files is a Sink that writes JSON lines to files named usage-DAY-NUMBER.jsonl. It starts a new
// file each UTC day, and never removes one. Events that are resent after a crash are not written
// twice. Only one Meter may write to a directory.
type Files struct {
	// Dir is the directory. It is created if necessary.
	Dir string
	// MaxBytes is the size at which a new file is started. Default: 256 MiB.
	MaxBytes int64

	// day and number identify the latest file. number is 0 until resume has found it.
	day    string
	number int
}

const fileName = "usage-%10s-%04d.jsonl"

func (f *Files) path() string { return filepath.Join(f.Dir, fmt.Sprintf(fileName, f.day, f.number)) }

// Send implements Sink.
func (f *Files) Send(_ context.Context, events []Event) (_ []Refusal, err error) {
	defer func() {
		if err != nil {
			f.day, f.number = "", 0
		}
	}()
	if f.number == 0 {
		last, err := f.resume()
		if err != nil {
			return nil, err
		}
		events = events[1+slices.IndexFunc(events, func(e Event) bool { return bytes.Equal(e.JSON, last) }):]
	}
	if len(events) == 0 {
		return nil, nil
	}
	if today := time.Now().UTC().Format(time.DateOnly); today > f.day {
		f.day, f.number = today, 1
	} else if info, err := os.Stat(f.path()); err != nil || info.Size() >= cmp.Or(f.MaxBytes, 256<<20) {
		f.number++
	}
	return nil, appendEvents(f.path(), events)
}

// resume finds the latest file, truncates an incomplete line at its end, and returns its last
// complete line.
func (f *Files) resume() (last []byte, err error) {
	if err := os.MkdirAll(f.Dir, 0o750); err != nil {
		return nil, err
	}
	files, err := os.ReadDir(f.Dir)
	for _, file := range files {
		var day string
		var number int
		_, err := fmt.Sscanf(file.Name(), fileName, &day, &number)
		if err == nil && file.Name() == fmt.Sprintf(fileName, day, number) {
			f.day, f.number = day, number
		}
	}
	if err != nil || f.number == 0 {
		return nil, err
	}
	info, err := os.Stat(f.path())
	if err != nil {
		return nil, err
	}
	validEnd := max(0, info.Size()-2*maxEventBytes)
	for line, err := range lines(f.path(), validEnd) {
		if err != nil {
			return nil, err
		}
		if text, ok := bytes.CutSuffix(line, []byte("\n")); ok {
			last, validEnd = text, validEnd+int64(len(line))
		}
	}
	return last, os.Truncate(f.path(), validEnd)
}

// maxEventBytes is an upper bound on the size of an event.
const maxEventBytes = 64 << 10

// appendEvents appends all events to a file, or none.
func appendEvents(path string, events []Event) error {
	file, err := os.OpenFile(path, os.O_WRONLY|os.O_CREATE, 0o640)
	if err != nil {
		return err
	}
	defer file.Close()
	size, err := file.Seek(0, io.SeekEnd)
	if err != nil {
		return err
	}
	if _, err := file.Write(jsonLines(events)); err != nil {
		return errors.Join(err, file.Truncate(size))
	}
	if size == 0 {
		syncDir(filepath.Dir(path))
	}
	return file.Sync()
}

func jsonLines(events []Event) (b []byte) {
	for _, e := range events {
		b = append(append(b, e.JSON...), '\n')
	}
	return b
}

// Writer is a Sink that writes JSON lines to an io.Writer, such as standard output.
type Writer struct{ To io.Writer }

// Send implements Sink.
func (w Writer) Send(_ context.Context, events []Event) ([]Refusal, error) {
	_, err := w.To.Write(jsonLines(events))
	return nil, err
}
