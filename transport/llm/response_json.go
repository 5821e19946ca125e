package llm

import "encoding/binary"

// Limits of a scanner. Longer or deeper data is skipped, since no API reports usage there.
const (
	maxPath   = 128 // bytes in a path
	maxLevels = 10  // nesting depth of objects and arrays
	maxValue  = 256 // bytes retained of a value
)

// A tokenKind is a kind of JSON token that a scanner reports.
type tokenKind uint8

const (
	tokObjectStart tokenKind = iota
	tokObjectEnd
	tokArrayStart // reported only for a top-level array
	tokArrayEnd
	tokString  // truncated to maxValue
	tokLiteral // a number, true, false or null
	tokElement // a string in an array, truncated to maxValue
)

// A tokenHandler receives the tokens of a scanner. A path is the field names leading to the token,
// joined by dots, such as usage.prompt_tokens. Arrays do not appear in it. The handler must not
// retain its arguments.
type tokenHandler interface {
	onToken(tok tokenKind, path, value []byte)
	// sink returns a function that receives the raw bytes of the string at path as they arrive, or
	// nil.
	sink(path []byte) func([]byte)
}

// A scanner is a streaming JSON tokenizer that accepts input split at any byte. It uses about 500
// bytes of state, so strings can be of any length. It does not validate: invalid input yields
// arbitrary tokens or none. Only the handler must be set before use.
//
// A top-level array does not count as a level, so that its elements are reported like the events of
// a stream.
type scanner struct {
	handler tokenHandler

	path  [maxPath]byte
	end   int            // length of the current value's path
	base  [maxLevels]int // per level, the length of the container's path
	level int

	value    [maxValue]byte
	n        int // bytes in value
	state    scanState
	isNamed  bool // a colon was just read, so the next token is a field's value
	isLoose  bool // the last token was a string that is a field name or an element
	inArray  bool // inside a top-level array
	consumer func([]byte)
}

type scanState uint8

const (
	betweenTokens scanState = iota
	inString
	escaped // after a backslash in a string
	inLiteral
)

// reset discards all state, such as an unfinished object.
func (s *scanner) reset() {
	*s = scanner{handler: s.handler}
}

func (s *scanner) write(p []byte) {
	for len(p) > 0 {
		n := 1
		switch s.state {
		case inString:
			n = s.readString(p)
		case escaped:
			s.keep(p[:1])
			s.state = inString
		case inLiteral:
			n = s.readLiteral(p)
		default:
			s.readBetween(p)
		}
		p = p[n:]
	}
}

// readString consumes p up to the end of the string or the next backslash, and returns the number
// of bytes consumed.
func (s *scanner) readString(p []byte) int {
	i := 0
	for n := 8; n == 8 && i+8 <= len(p); i += n {
		n, _ = plainBytes(binary.LittleEndian.Uint64(p[i:]))
	}
	for ; i < len(p); i++ {
		c := p[i]
		if c != '"' && c != '\\' {
			continue
		}
		if c == '\\' {
			s.keep(p[:i+1])
			s.state = escaped
			return i + 1
		}
		s.keep(p[:i])
		s.state, s.consumer = betweenTokens, nil
		s.isLoose = !s.isNamed
		if s.isNamed {
			s.emit(tokString)
		} // otherwise it may be a field name, if a colon follows
		return i + 1
	}
	s.keep(p)
	return len(p)
}

func (s *scanner) readLiteral(p []byte) int {
	for i, c := range p {
		switch c {
		case ',', '}', ']', ' ', '\t', '\r', '\n':
			s.keep(p[:i])
			s.state = betweenTokens
			if s.isNamed || s.level == 0 { // skip array elements, of which embeddings have thousands
				s.emit(tokLiteral)
			}
			return i
		}
	}
	s.keep(p)
	return len(p)
}

func (s *scanner) readBetween(p []byte) {
	c := p[0]
	if s.isLoose && c > ' ' {
		s.isLoose = false
		if c == ',' || c == ']' {
			s.emit(tokElement)
		}
	}
	switch c {
	case ' ', '\t', '\r', '\n':
	case '"':
		s.n, s.state = 0, inString
		if s.isNamed && s.level < maxLevels {
			s.consumer = s.handler.sink(s.path[:s.end])
		}
	case ':':
		s.pushName()
	case ',':
		s.isNamed = false
		s.end = s.containerEnd()
	case '{', '[':
		s.open(c)
	case '}', ']':
		s.close(c)
	default:
		s.n, s.state = 0, inLiteral
		s.keep(p[:1])
	}
}

// keep appends bytes to the current string or literal.
func (s *scanner) keep(p []byte) {
	s.n += copy(s.value[s.n:], p)
	if s.consumer != nil && len(p) > 0 {
		s.consumer(p)
	}
}

func (s *scanner) emit(tok tokenKind) {
	s.isNamed = false
	if s.level < maxLevels {
		s.handler.onToken(tok, s.path[:s.end], s.value[:s.n])
	}
}

// containerEnd returns the length of the current container's path.
func (s *scanner) containerEnd() int {
	if s.level < maxLevels {
		return s.base[s.level]
	}
	return 0
}

// pushName makes the string that was just read the last element of the path.
func (s *scanner) pushName() {
	s.isNamed = true
	if s.level >= maxLevels {
		return
	}
	s.end = s.base[s.level]
	if s.end > 0 && s.end < maxPath {
		s.path[s.end] = '.'
		s.end++
	}
	if s.n == maxValue || s.end+s.n > maxPath { // a truncated name must not match another one
		s.n = copy(s.value[:], "?")
	}
	s.end += copy(s.path[s.end:], s.value[:s.n])
}

func (s *scanner) open(c byte) {
	s.isNamed = false
	if c == '[' && s.level == 0 {
		s.inArray, s.n = true, 0
		s.emit(tokArrayStart)
		return
	}
	s.n = 0
	if c == '{' {
		s.emit(tokObjectStart)
	}
	s.level++
	if s.level < maxLevels {
		s.base[s.level] = s.end
	}
}

func (s *scanner) close(c byte) {
	s.isNamed, s.n = false, 0
	if s.level == 0 {
		if c == ']' && s.inArray {
			s.inArray = false
			s.emit(tokArrayEnd)
		}
		return
	}
	s.end = s.containerEnd()
	s.level--
	if c == '}' && s.level+1 < maxLevels { // deeper objects have no known path
		s.emit(tokObjectEnd)
	}
}
