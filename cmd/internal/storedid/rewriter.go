package storedid

import (
	"bytes"
	"encoding/json"
	"errors"
	"slices"

	"github.com/tidwall/gjson"
)

const (
	maxID    = 8 << 10 // bytes of an ID that are kept between two chunks
	maxName  = 256     // enough for every listed name, even if all its letters are escaped
	maxDepth = 64      // of listed fields; others may nest without a limit
)

var errTooLarge = errors.New("an ID is longer than 8 KiB, or nested more than 64 levels deep")

// A rewriter replaces the strings at listed fields of JSON text, or of the data of server-sent events.
// Its input may be split at any byte. It holds back only an unfinished ID, and does not validate.
type rewriter struct {
	root *field
	// replace returns the new value of a field, or the old one.
	replace func(f *field, value string) string
	// sawWatched is set at a field whose stores is watched.
	watched    *field
	sawWatched bool

	open     []container // those that can contain listed fields
	skipped  int         // the depth within a container that cannot
	next     *field      // of the next value, or nil
	wantName bool

	state   state
	escaped bool   // the last chunk ended within an escape
	held    []byte // the start of the current name or ID, from earlier chunks
	err     error

	started, isEvents bool

	out []byte // reused for each chunk
	// last is the latest replacement. Each event of a stream repeats the ID of its item.
	last struct {
		field *field
		value string
		text  []byte
	}
}

type container struct {
	field    *field
	isObject bool
	start    int // its offset in the chunk in which it began
}

type state uint8

const (
	atLineStart state = iota
	betweenStrings
	inOtherLine // a line of an event that is not data
	inText
	inName
	inID
)

// rewrite returns a chunk with its replacements. That is a part of p if there are none. The result is
// valid until the next call.
func (w *rewriter) rewrite(p []byte) []byte {
	var out []byte
	copied := 0 // p[:copied] is accounted for in out
	for i := 0; i < len(p) && w.err == nil; {
		if w.state < inText {
			i = w.seekString(p, i)
			continue
		}
		end := i + w.stringLen(p[i:])
		if end == len(p) {
			if w.isLongText(len(p) - i) {
				out = append(append(out, p[copied:i]...), w.held...)
				copied = i
				w.held = w.held[:0]
				w.state = inText
			}
			w.hold(p[i:])
			if w.state == inID {
				p = p[:i]
			}
			break
		}
		raw, wasHeld := p[i:end], len(w.held) > 0
		if wasHeld {
			raw = append(w.held, raw...)
			w.held = w.held[:0]
		}
		switch w.state {
		case inName:
			w.next = w.open[len(w.open)-1].field.child(raw)
			w.sawWatched = w.sawWatched || (w.next != nil && w.watched != nil && w.next.stores == w.watched)
			w.wantName = false
		case inID:
			if text, changed := w.replaced(raw); changed || wasHeld {
				if out == nil {
					out = slices.Grow(w.out[:0], len(p)+len(p)/8+256)
				}
				out = append(append(out, p[copied:i]...), text...)
				copied = end
			}
		}
		w.state = betweenStrings
		i = end + 1
	}
	switch {
	case w.err != nil:
		return nil
	case out == nil:
		return p
	}
	w.out = append(out, p[copied:]...)
	return w.out
}

// isLongText reports whether n more bytes make a URI or an error message too long to hold back.
func (w *rewriter) isLongText(n int) bool {
	return w.state == inID && len(w.held)+n > maxID && (w.next.collection == uris || w.next.collection == errorText)
}

func (w *rewriter) hold(part []byte) {
	switch {
	case w.state == inName:
		w.held = append(w.held, part[:min(len(part), maxName+1-len(w.held))]...)
	case w.state == inID && len(w.held)+len(part) > maxID:
		w.err = errTooLarge
	case w.state == inID:
		w.held = append(w.held, part...)
	}
}

func (w *rewriter) replaced(raw []byte) (text []byte, changed bool) {
	if len(raw) == 0 || bytes.HasPrefix(raw, []byte("data:")) {
		return raw, false
	}
	if w.isEvents && w.last.field == w.next && w.last.value == string(raw) {
		return w.last.text, true
	}
	old := unquote(raw)
	value := w.replace(w.next, old)
	if value == old {
		return raw, false
	}
	quoted, _ := json.Marshal(value) // a string can always be encoded
	w.last.field = w.next
	w.last.value = string(raw)
	w.last.text = quoted[1 : len(quoted)-1]
	return w.last.text, true
}

func unquote(raw []byte) string {
	if bytes.IndexByte(raw, '\\') < 0 {
		return string(raw)
	}
	return gjson.Parse(`"` + string(raw) + `"`).Str
}

// stringLen returns the offset of the quote that ends the current string, or len(p).
func (w *rewriter) stringLen(p []byte) int {
	from := 0
	if w.escaped {
		from = 1
	}
	for {
		end := len(p)
		if n := bytes.IndexByte(p[from:], '"'); n >= 0 {
			end = from + n
		}
		w.escaped = false
		for i := end; i > from && p[i-1] == '\\'; i-- {
			w.escaped = !w.escaped
		}
		if end == len(p) || !w.escaped {
			return end
		}
		from = end + 1
	}
}

// seekString follows the structure from p[i], and returns the offset after the next opening quote, or
// len(p). It ignores colons and literals, and so also the "data:" of an event.
func (w *rewriter) seekString(p []byte, i int) int {
	for ; i < len(p); i++ {
		c := p[i]
		if w.state != betweenStrings && !w.startLine(c) {
			continue
		}
		switch c {
		case '"':
			w.startString()
			return i + 1
		case '{', '[':
			w.push(c == '{', i)
		case '}', ']':
			w.pop()
		case ',':
			if w.skipped == 0 && len(w.open) > 0 {
				top := &w.open[len(w.open)-1]
				w.wantName = top.isObject
				w.next = top.field
			}
		case '\n', '\r':
			if w.isEvents {
				w.state = atLineStart
			}
		}
	}
	return i
}

// startLine reports whether c begins JSON text or a line of data.
func (w *rewriter) startLine(c byte) bool {
	switch {
	case c == '\n', c == '\r':
		w.state = atLineStart
		return false
	case w.state == inOtherLine, c <= ' ', c >= 0x80: // or a byte order mark
		return false
	case !w.started:
		w.started = true
		w.isEvents = c != '{' && c != '['
	}
	w.state = betweenStrings
	if w.isEvents && c != 'd' {
		w.state = inOtherLine
	}
	return w.state == betweenStrings
}

func (w *rewriter) startString() {
	w.state = inText
	switch {
	case w.skipped > 0:
	case w.wantName:
		w.state = inName
	case w.next != nil && w.next.collection != "":
		w.state = inID
	}
}

func (w *rewriter) push(isObject bool, start int) {
	if len(w.open) == 0 {
		w.next = w.root
	}
	switch {
	case w.skipped > 0, w.next == nil:
		w.skipped++
	case len(w.open) == maxDepth:
		w.err = errTooLarge
	default:
		w.open = append(w.open, container{w.next, isObject, start})
		w.wantName = isObject
	}
}

func (w *rewriter) pop() {
	w.next = nil
	w.wantName = false
	if w.skipped > 0 {
		w.skipped--
	} else if len(w.open) > 0 {
		w.open = w.open[:len(w.open)-1]
	}
}
