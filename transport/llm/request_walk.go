package llm

import (
	"encoding/binary"
	"math/bits"
	"strconv"
	"unicode/utf8"
)

// maxDepth is how deeply a request may nest, as in encoding/json.
const maxDepth = 10_000

// A walker reads the JSON of a request in one pass, without allocating. It validates the syntax, measures
// the prompt, and reports the top-level fields.
type walker struct {
	body   []byte
	pos    int
	depth  int
	prompt prompt
	// onTopField is called with the span of each top-level name, including its quotes, and of its
	// value.
	onTopField func(name, value span)
	// itemTools are the lists of tools in the items of a top-level list, where OpenAI accepts them too.
	itemTools []span
}

type span struct{ begin, end int }

// walk reports whether the body is one valid JSON value.
func (w *walker) walk() bool {
	var loose attachments
	ok := w.value(nil, &loose)
	w.prompt.attach(loose, noMedium)
	return ok && w.next() == 0 && w.pos == len(w.body)
}

// next skips white space and returns the next byte, or 0 at the end.
func (w *walker) next() byte {
	for ; w.pos < len(w.body); w.pos++ {
		if c := w.body[w.pos]; c != ' ' && c != '\n' && c != '\t' && c != '\r' {
			return c
		}
	}
	return 0
}

// take consumes c if it comes next, without skipping white space.
func (w *walker) take(c byte) bool {
	if w.pos < len(w.body) && w.body[w.pos] == c {
		w.pos++
		return true
	}
	return false
}

// value reads the value of the field name. in collects the attachments of the enclosing object.
func (w *walker) value(name []byte, in *attachments) bool {
	switch c := w.next(); c {
	case '"':
		s, ok := w.text()
		w.prompt.addString(name, s, in)
		return ok
	case '{', '[':
		w.depth++
		if w.depth > maxDepth {
			return false
		}
		w.pos++
		ok := c == '{' && w.object(name, in) || c == '[' && w.list(name, in)
		w.depth--
		return ok
	case 't':
		return w.literal("true")
	case 'f':
		return w.literal("false")
	case 'n':
		return w.literal("null")
	}
	w.prompt.numbers++
	return w.number()
}

func (w *walker) list(name []byte, in *attachments) bool {
	for more := w.next() != ']'; more; more = w.next() == ',' && w.take(',') {
		if !w.value(name, in) {
			return false
		}
	}
	return w.take(']')
}

func (w *walker) object(name []byte, in *attachments) bool {
	var own attachments
	for more := w.next() != '}'; more; more = w.next() == ',' && w.take(',') {
		if !w.field(&own) {
			return false
		}
	}
	w.prompt.endObject(name, own, in)
	return w.take('}')
}

func (w *walker) field(in *attachments) bool {
	if w.next() != '"' {
		return false
	}
	key := span{begin: w.pos}
	name, ok := w.text()
	key.end = w.pos
	if !ok || w.next() != ':' {
		return false
	}
	w.pos++
	if w.depth > 1 {
		w.prompt.addText(name)
		begin := w.pos
		ok = w.value(name.raw, in)
		if w.depth == 3 && name.is("tools") {
			w.itemTools = append(w.itemTools, span{begin, w.pos})
		}
		return ok
	}
	w.next()
	begin, before := w.pos, w.prompt
	if !w.value(name.raw, in) {
		return false
	}
	w.prompt.endTopField(name.raw, w.body[begin:w.pos], before)
	w.onTopField(key, span{begin, w.pos})
	return true
}

func (w *walker) literal(want string) bool {
	if len(w.body)-w.pos < len(want) || string(w.body[w.pos:w.pos+len(want)]) != want {
		return false
	}
	w.pos += len(want)
	return true
}

func (w *walker) number() bool {
	w.take('-')
	if !w.take('0') && !w.digits() || w.take('.') && !w.digits() {
		return false
	}
	if !w.take('e') && !w.take('E') {
		return true
	}
	_ = w.take('+') || w.take('-')
	return w.digits()
}

func (w *walker) digits() bool {
	begin := w.pos
	for w.pos < len(w.body) && '0' <= w.body[w.pos] && w.body[w.pos] <= '9' {
		w.pos++
	}
	return w.pos > begin
}

// A jsonString is a string of a request.
type jsonString struct {
	raw  []byte // between the quotes
	size int    // in UTF-8, without escapes
	wide int    // the non-ASCII bytes among them
}

// is reports whether s is text, with or without escapes.
func (s jsonString) is(text string) bool {
	if s.size == len(s.raw) || s.size != len(text) {
		return string(s.raw) == text
	}
	plain, _ := strconv.Unquote(`"` + string(s.raw) + `"`)
	return plain == text
}

// text reads a string from its opening quote.
func (w *walker) text() (s jsonString, ok bool) {
	b, saved := w.body, 0
	for i := w.pos + 1; i < len(b); {
		if i+8 <= len(b) {
			n, wide := plainBytes(binary.LittleEndian.Uint64(b[i:]))
			i, s.wide = i+n, s.wide+wide
			if n == 8 {
				continue
			}
		}
		switch c := b[i]; {
		case c == '"':
			s.raw, w.pos = b[w.pos+1:i], i+1
			s.size = len(s.raw) - saved
			return s, true
		case c == '\\':
			n, size := escape(b[i:])
			if n == 0 {
				return s, false
			}
			i, saved = i+n, saved+n-size
			if size > 1 {
				s.wide += size
			}
		case c < ' ':
			return s, false
		default:
			i, s.wide = i+1, s.wide+int(c>>7)
		}
	}
	return s, false
}

// plainBytes returns how many of the eight bytes of x come before a quote, a backslash or a control
// character, and how many of those are not ASCII.
func plainBytes(x uint64) (n, wide int) {
	const ones, highs = 0x0101010101010101, 0x8080808080808080
	// A subtraction sets the high bit of the first byte that is below its operand.
	stops := (((x ^ ones*'"') - ones) | ((x ^ ones*'\\') - ones) | (x - ones*' ')) &^ x & highs
	return bits.TrailingZeros64(stops) / 8, bits.OnesCount64(x & highs & (stops - 1))
}

// escape returns the length of the escape at the start of b, or 0 if it is invalid, and the UTF-8
// size of the character that it encodes.
func escape(b []byte) (n, size int) {
	if len(b) < 2 {
		return 0, 0
	}
	switch b[1] {
	case '"', '\\', '/', 'b', 'f', 'n', 'r', 't':
		return 2, 1
	case 'u':
		if r, err := strconv.ParseUint(string(b[2:min(6, len(b))]), 16, 16); err == nil && len(b) >= 6 {
			if size = utf8.RuneLen(rune(r)); size < 0 {
				size = 2 // half of a surrogate pair
			}
			return 6, size
		}
	}
	return 0, 0
}
