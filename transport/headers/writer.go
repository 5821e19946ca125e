package headers

import (
	"strconv"
	"sync"
	"time"

	"github.com/drossel-dev/drossel/bucket/policy"
)

// A writer formats the values of all fields of a response into one buffer, so that they can share
// one string.
type writer struct {
	text   []byte
	fields []span
	from   int // where the current value starts in text

	copies   []policy.Decision  // of the caller's decisions, which can thus stay on its stack
	limits   []*policy.Decision // those of copies that bind the client
	filtered []*policy.Decision
}

// A span is a field whose value is a part of writer.text.
type span struct {
	name     *fieldName
	from, to int
}

var writers = sync.Pool{New: func() any { return new(writer) }}

func newWriter() *writer { return writers.Get().(*writer) }

func (w *writer) release() {
	w.text, w.fields, w.from, w.copies, w.limits = w.text[:0], w.fields[:0], 0, w.copies[:0], w.limits[:0]
	writers.Put(w)
}

// end completes a field, whose value is the text written since the previous one.
func (w *writer) end(name *fieldName) {
	w.fields = append(w.fields, span{name, w.from, len(w.text)})
	w.from = len(w.text)
}

func (w *writer) raw(text string) *writer {
	w.text = append(w.text, text...)
	return w
}

func (w *writer) decimal(n int64) *writer {
	w.text = strconv.AppendInt(w.text, n, 10)
	return w
}

// integer writes a structured-field Integer.
func (w *writer) integer(n int64) *writer { return w.decimal(min(n, maxInteger)) }

// seconds writes a parameter with a duration, unless that is zero.
func (w *writer) seconds(parameter string, d time.Duration) {
	if d > 0 {
		w.raw(parameter).integer(wholeSeconds(d))
	}
}

func (w *writer) quoted(text string) *writer {
	w.text = appendQuoted(w.text, text)
	return w
}

// appendQuoted appends a structured-field String (RFC 9651, section 3.3.3): printable ASCII with quotes and
// backslashes escaped. Any other character becomes "?", or the client would drop the whole field.
func appendQuoted(b []byte, text string) []byte {
	b = append(b, '"')
	for _, r := range text {
		switch {
		case r < ' ' || r > '~':
			r = '?'
		case r == '"' || r == '\\':
			b = append(b, '\\')
		}
		b = append(b, byte(r))
	}
	return append(b, '"')
}

// list writes one item for each limit. Of limits that are the same it writes the most pressing.
func (w *writer) list(
	limits []*policy.Decision, same func(a, b *policy.Decision) bool, item func(*writer, *policy.Decision),
) *writer {
	start := len(w.text)
next:
	for i, d := range limits {
		for j, other := range limits {
			if i != j && same(other, d) && (presses(other, d) || !presses(d, other) && j < i) {
				continue next
			}
		}
		if len(w.text) > start {
			w.raw(", ")
		}
		item(w, d)
	}
	return w
}

// filter returns some of the limits. The result is valid until the next call.
func (w *writer) filter(keep func(*policy.Decision) bool) []*policy.Decision {
	w.filtered = w.filtered[:0]
	for _, d := range w.limits {
		if keep(d) {
			w.filtered = append(w.filtered, d)
		}
	}
	return w.filtered
}
