package headers

import (
	"math"
	"strconv"
	"strings"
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

	copies   []policy.Decision  // copied so that the caller's decisions can stay on its stack
	limits   []*policy.Decision // the elements of copies that apply to the client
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
	w.text = w.text[:0]
	w.fields = w.fields[:0]
	w.from = 0
	w.copies = w.copies[:0]
	w.limits = w.limits[:0]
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
		w.raw(parameter).integer(ceilSeconds(d))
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

// list writes one item per limit. Among limits for which same is true, it writes only the tightest.
func (w *writer) list(
	limits []*policy.Decision, same func(a, b *policy.Decision) bool, item func(*writer, *policy.Decision),
) *writer {
	start := len(w.text)
next:
	for i, d := range limits {
		for j, other := range limits {
			if i != j && same(other, d) && (isTighter(other, d) || !isTighter(d, other) && j < i) {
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

// filter returns the limits for which keep is true. The result is valid until the next call.
func (w *writer) filter(keep func(*policy.Decision) bool) []*policy.Decision {
	w.filtered = w.filtered[:0]
	for _, d := range w.limits {
		if keep(d) {
			w.filtered = append(w.filtered, d)
		}
	}
	return w.filtered
}

// printableASCII replaces the characters that are unsafe in an unstructured header value with "?".
func printableASCII(text string) string {
	return strings.Map(func(r rune) rune {
		if r < ' ' || r > '~' {
			return '?'
		}
		return r
	}, text)
}

func decimal(n int64) string { return strconv.FormatInt(n, 10) }

// maxInteger is the largest structured-field Integer (RFC 9651, section 3.3.1).
const maxInteger = 999_999_999_999_999

// ceilSeconds returns d in seconds, rounded up so that a client never retries too early.
func ceilSeconds(d time.Duration) int64 {
	n := int64(d / time.Second)
	if d%time.Second > 0 {
		n++
	}
	return n
}

// ceilMillis rounds d up to a whole number of milliseconds.
func ceilMillis(d time.Duration) time.Duration {
	if d > math.MaxInt64-time.Millisecond {
		return d.Truncate(time.Millisecond)
	}
	return (d + time.Millisecond - 1).Truncate(time.Millisecond)
}

// unixAfter returns now+after as a Unix timestamp in seconds, rounded up.
func unixAfter(now time.Time, after time.Duration) int64 {
	at := now.Unix() + int64(after/time.Second)
	if rest := time.Duration(now.Nanosecond()) + after%time.Second; rest > 0 {
		at += int64((rest + time.Second - 1) / time.Second)
	}
	return at
}
