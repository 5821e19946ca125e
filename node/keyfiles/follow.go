package keyfiles

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"os"
	"slices"
	"strings"
)

// maxBytes bounds a file. The authorities of a whole machine take a quarter of it.
const maxBytes = 1 << 20

// Read returns what is in the files, in their order. The error says which can't be read.
func Read(names ...string) (texts [][]byte, err error) {
	for _, name := range names {
		text, failed := readFile(name)
		texts, err = append(texts, text), errors.Join(err, failed)
	}
	if err != nil {
		return nil, err
	}
	return texts, nil
}

func readFile(name string) ([]byte, error) {
	f, err := os.Open(name)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	text, err := io.ReadAll(io.LimitReader(f, maxBytes+1))
	if err == nil && len(text) > maxBytes {
		err = fmt.Errorf("%s has more than %d bytes", name, maxBytes)
	}
	return text, err
}

// Follower has files used again whenever they have changed. Without Names it does nothing. It is not safe for concurrent use.
type Follower struct {
	Names  []string
	Logger *slog.Logger
	// Use makes use of what is in the files, or says what is wrong with it. Then what was there before stays in use.
	// ErrUnchanged says that it is in use already.
	Use func(texts [][]byte) error
	// More is what else the log says of what is in use, as for slog. Default: nothing.
	More func() []any

	seen    [][]byte // at the last look
	lacks   string   // what was in the way of reading them then
	settled bool     // that was used, or complained about
}

// ErrUnchanged is returned by Follower.Use.
var ErrUnchanged = errors.New("nothing has changed")

// Lasting returns the files if they can be read more than once. A pipe can't: a shell makes one of <(command).
func Lasting(names ...string) []string {
	for _, name := range names {
		if info, err := os.Stat(name); err != nil || !info.Mode().IsRegular() {
			return nil
		}
	}
	return names
}

// Began notes what is in use already.
func (f *Follower) Began(texts [][]byte) { f.seen, f.settled = texts, true }

// Look reads the files, and uses what is new. Files that belong together are seldom replaced at the same moment, so what is wrong is only
// complained about if it is the same at the next look.
func (f *Follower) Look() {
	if len(f.Names) == 0 {
		return
	}
	texts, err := Read(f.Names...)
	lacks := ""
	if err != nil {
		lacks = err.Error()
	}
	same := lacks == f.lacks && slices.EqualFunc(texts, f.seen, bytes.Equal)
	if same && f.settled {
		return
	}
	f.seen, f.lacks = texts, lacks
	if err == nil {
		err = f.Use(texts)
	}
	if errors.Is(err, ErrUnchanged) {
		f.settled = true
		return
	}
	say := []any{"files", strings.Join(f.Names, ", ")}
	if f.More != nil {
		say = append(say, f.More()...)
	}
	switch f.settled = err == nil || same; {
	case err == nil:
		f.Logger.Info("files were read again, what is in them is used from now on", say...)
	case same:
		f.Logger.Warn("files have changed and can't be used, what was in them before stays in use; "+
			"correct them, and they are read again", append(say, "error", err)...)
	}
}
