package yamltext

import (
	"fmt"
	"slices"
	"strings"
	"unicode"
)

// diagnose looks for a common mistake in text that the YAML parser has rejected, and returns the
// first one, or nil. It ignores mistakes above the line from, or above the last non-blank line
// before it.
func diagnose(text string, from int) *Error {
	lines := strings.Split(lineBreaks.Replace(text), "\n")
	for from > 1 && from <= len(lines) && isBlankOrComment(lines[from-1]) {
		from--
	}
	s := scanner{firstLine: from}
	s.scan(text)
	switch {
	case s.found != nil:
	case s.quote != 0:
		s.found = &Error{Line: s.quoteStart.line, Column: s.quoteStart.column, Text: fmt.Sprintf(
			"the string that starts here with %c is not closed: add another %[1]c at its end", s.quote)}
	case len(s.open) > 0:
		last := s.open[len(s.open)-1]
		s.found = &Error{Line: last.line, Column: last.column, Text: fmt.Sprintf(
			"this %c is not closed: add the matching %c", last.char, closing[last.char])}
	}
	return s.found
}

func isBlankOrComment(line string) bool {
	line = strings.TrimSpace(line)
	return line == "" || line[0] == '#'
}

// Slips finds pitfalls in valid YAML, which do not mean what they appear to: typographic quotes,
// special spaces that YAML treats as text, and, as hints, colons without a following space. It
// returns the first pitfall of each line, by line number.
func Slips(text []byte) map[int]*Error {
	s := scanner{slips: map[int]*Error{}}
	s.scan(string(text))
	return s.slips
}

var closing = map[rune]rune{'[': ']', '{': '}'}

// delimiter is an opening bracket or quote, with its position.
type delimiter struct {
	char         rune
	line, column int
}

// scanner scans text line by line. It understands just enough YAML to tell a mistake from a value.
type scanner struct {
	firstLine int // errors above this line are ignored
	found     *Error
	slips     map[int]*Error // if not nil, the scanner collects pitfalls instead of finding the first error

	line int
	text []rune // the current line
	pos  int    // index in text

	open       []delimiter // unclosed brackets
	quote      rune        // the quote that opened the current string, or 0
	quoteStart delimiter

	indents     []int // the indentation of each enclosing block
	wantField   bool  // the line must be a field, because it is at the top level or has siblings
	sawColon    bool  // the current field in braces already has its colon
	hasValue    bool  // the previous line has a value, so nothing can be nested under it
	blockIndent int   // in a block scalar (| or >), its field's indentation plus 1; otherwise 0
}

var lineBreaks = strings.NewReplacer("\r\n", "\n", "\r", "\n")

func (s *scanner) scan(text string) {
	for i, line := range strings.Split(lineBreaks.Replace(strings.TrimPrefix(text, "\uFEFF")), "\n") {
		s.line = i + 1
		s.text = []rune(line)
		s.pos = 0
		s.scanLine()
		if s.found != nil {
			return
		}
	}
}

// errorf records a syntax error at a 0-based column, unless one was already found.
func (s *scanner) errorf(column int, format string, args ...any) {
	if s.slips == nil && s.found == nil && s.line >= s.firstLine {
		s.found = &Error{Line: s.line, Column: column + 1, Text: fmt.Sprintf(format, args...)}
	}
}

// slip records a pitfall: text that may be valid YAML but is probably unintended.
func (s *scanner) slip(column int, format string, args ...any) {
	if s.slips == nil {
		s.errorf(column, format, args...)
	} else if s.slips[s.line] == nil {
		s.slips[s.line] = &Error{Line: s.line, Column: column + 1, Text: fmt.Sprintf(format, args...)}
	}
}

func (s *scanner) scanLine() {
	isForbidden := func(c rune) bool { return unicode.IsControl(c) && c != '\t' && c != '\u0085' }
	if i := slices.IndexFunc(s.text, isForbidden); i >= 0 {
		s.errorf(i, "unexpected control character (U+%04X): save the file as plain text", s.text[i])
		return
	}
	depth := 0
	for depth < len(s.text) && s.text[depth] == ' ' {
		depth++
	}
	rest := s.text[depth:]
	switch {
	case s.quote != 0 || len(s.open) > 0:
	case len(strings.TrimSpace(string(rest))) == 0 || rest[0] == '#':
		return
	case s.blockIndent > 0 && depth >= s.blockIndent:
		return
	case strings.HasPrefix(string(rest), fence), strings.HasPrefix(string(rest), "~~~"):
		s.errorf(depth, "Markdown code fence (%s): remove the fences and everything outside them", string(rest[:3]))
		return
	case string(rest) == "---" || string(rest) == "...":
		s.indents = nil
		s.hasValue = false
		s.blockIndent = 0
		return
	default:
		s.blockIndent = 0
		s.checkIndentation(depth)
		s.pos = depth
		s.scanEntry()
		return
	}
	s.scanValues()
}

// checkIndentation checks the line's indentation against the enclosing blocks, and updates
// s.indents.
func (s *scanner) checkIndentation(depth int) {
	if c := s.text[depth]; c == '\t' {
		s.errorf(depth, "indented with a tab, which YAML does not allow: use spaces")
		return
	} else if isOddSpace(c) {
		s.oddSpace(depth)
		return
	}
	deeper := len(s.indents) == 0 || depth > s.indents[len(s.indents)-1]
	s.wantField = !deeper || len(s.indents) == 0
	switch {
	case deeper && s.hasValue && s.isField(depth):
		s.errorf(depth, "indented deeper than the line above, which already has a value: indent both lines equally")
	case !deeper && !slices.Contains(s.indents, depth):
		var want []string
		for _, l := range s.indents {
			want = append(want, fmt.Sprint(l))
		}
		s.errorf(depth, "indented by %d, which matches no line above: want %s", depth, strings.Join(want, " or "))
	}
	for len(s.indents) > 0 && s.indents[len(s.indents)-1] >= depth {
		s.indents = s.indents[:len(s.indents)-1]
	}
	s.indents = append(s.indents, depth)
}

// isField reports whether a field or a list item starts at the given index of the line.
func (s *scanner) isField(at int) bool {
	text := string(s.text[at:])
	return strings.HasPrefix(text, "- ") || strings.Contains(text, ": ") || strings.HasSuffix(text, ":")
}

// scanEntry scans a line outside brackets: list markers, a field name with its colon, and the
// value.
func (s *scanner) scanEntry() {
	for s.pos < len(s.text) && s.text[s.pos] == '-' && (s.pos+1 == len(s.text) || s.text[s.pos+1] == ' ') {
		s.pos, s.wantField = s.pos+1, false
		for s.pos < len(s.text) && s.text[s.pos] == ' ' {
			s.pos++
		}
		if s.pos < len(s.text) {
			s.indents = append(s.indents, s.pos)
		}
	}
	begin := s.pos
	s.hasValue = false
	if s.pos == len(s.text) {
		return
	}
	if isOddSpace(s.text[s.pos]) {
		s.oddSpace(s.pos)
	}
	if s.text[s.pos] == '-' && (strings.ContainsRune("[{\"'", s.text[s.pos+1]) || unicode.IsLetter(s.text[s.pos+1])) {
		s.errorf(s.pos+1, "missing space after -: put a space before the list item")
		return
	}
	if at := s.fieldColon(); at > 0 {
		s.pos = at + 1
	} else if s.found != nil {
		return
	} else if text := string(s.text[begin:]); s.wantField && isName(text) {
		s.errorf(begin, "missing colon after %s: write %[1]s: and a space", text)
		return
	} else if name, value, found := strings.Cut(text, "="); s.wantField && found && isName(strings.TrimSpace(name)) {
		s.errorf(begin, "a field needs a colon instead of =: write %s: %s",
			strings.TrimSpace(name), truncate(strings.TrimSpace(value)))
		return
	}
	s.scanValues()
	if s.blockIndent > 0 {
		s.blockIndent = begin + 1
	}
}

// fieldColon returns the index of the colon after a field name, or 0. It records a pitfall if no
// space follows the colon.
func (s *scanner) fieldColon() int {
	if first := s.text[s.pos]; first == '"' || first == '\'' {
		for i := s.pos + 1; i+1 < len(s.text); i++ {
			if s.text[i] == first {
				if s.text[i+1] == ':' {
					return i + 1
				}
				return 0
			}
		}
		return 0
	}
	if strings.ContainsRune("[{", s.text[s.pos]) {
		return 0
	}
	plain := true // the name so far has only letters
	for i := s.pos; i < len(s.text); i++ {
		plain = plain && (i == s.pos || isFieldLetter(s.text[i-1]))
		switch {
		case s.text[i] == '#' && i > s.pos && s.text[i-1] == ' ':
			return 0
		case s.text[i] != ':' || i == s.pos:
		case i+1 == len(s.text) || s.text[i+1] == ' ' || s.text[i+1] == '\t':
			return i
		case isOddSpace(s.text[i+1]):
			s.oddSpace(i + 1)
			return 0
		case plain && s.text[i+1] != '/' && s.text[i+1] != ':':
			s.missingSpace(i+1, string(s.text[s.pos:i]), string(s.text[i+1:]))
			return 0
		}
	}
	return 0
}

// isFieldLetter reports whether c can be part of a field name. Digits are excluded, because
// 2001:db8 starts an IPv6 address.
func isFieldLetter(c rune) bool { return c == '_' || unicode.IsLetter(c) }

// missingSpace records that the colon before index at is not followed by a space. It is only a
// hint, because the text may be a value that contains a colon.
func (s *scanner) missingSpace(at int, name, value string) {
	s.slip(at, "missing space after the colon: write %s: %s", name, truncate(value))
	if e := s.slips[s.line]; e != nil && e.Column == at+1 {
		e.Hint = true
	}
}

func isName(text string) bool {
	return text != "" && !strings.ContainsFunc(text, func(c rune) bool {
		return c != '_' && c != '-' && !unicode.IsLetter(c) && !unicode.IsDigit(c)
	})
}

// scanValues scans the rest of the line.
func (s *scanner) scanValues() {
	atStart := s.quote == 0 // the next character starts a value, or a key in brackets
	inKey := atStart && len(s.open) > 0
	for s.pos < len(s.text) && s.found == nil {
		c := s.text[s.pos]
		switch {
		case s.quote != 0:
			s.scanQuoted(c)
			atStart = false
		case c == ' ' || c == '\t':
		case c == '#' && (s.pos == 0 || s.text[s.pos-1] == ' ' || s.text[s.pos-1] == '\t'):
			return
		case atStart && len(s.open) == 0 && (c == '|' || c == '>'):
			s.blockIndent = 1
			return
		case atStart && (c == '"' || c == '\''):
			s.quote, s.quoteStart = c, delimiter{c, s.line, s.pos + 1}
			s.hasValue = true
		case atStart && (c == '[' || c == '{'):
			s.open = append(s.open, delimiter{c, s.line, s.pos + 1})
			inKey = true
			s.sawColon = false
			s.hasValue = true
		case len(s.open) > 0 && (c == ']' || c == '}'):
			s.close(c)
			atStart, s.sawColon = false, true
		case len(s.open) > 0 && c == ',':
			atStart = true
			inKey = true
			s.sawColon = false
		case len(s.open) > 0 && c == ':' && (s.pos+1 == len(s.text) || s.text[s.pos+1] == ' '):
			if s.sawColon && s.open[len(s.open)-1].char == '{' {
				s.errorf(s.pos, "a second colon before the next comma: "+
					"separate fields with a comma, or quote a value that contains a colon")
			}
			atStart = true
			inKey = false
			s.sawColon = true
		case atStart:
			s.checkFirstRune(c)
			if inKey && s.open[len(s.open)-1].char == '{' {
				s.checkFlowColon()
			}
			atStart, s.hasValue = false, true
		case isOddSpace(c) && (s.pos+1 == len(s.text) || strings.ContainsRune(" :,]}", s.text[s.pos+1])):
			s.oddSpace(s.pos)
		case len(s.open) == 0 && s.pos > 0 && strings.ContainsRune("\"'])}", s.text[s.pos-1]) && c == ',':
			s.errorf(s.pos, "unexpected comma after the value: remove it")
		case len(s.open) == 0 && c == ':' && s.pos+1 < len(s.text) && s.text[s.pos+1] == ' ':
			s.errorf(s.pos, "a second colon in the line: quote the value if it contains the colon, or start a new line")
		}
		s.pos++
	}
}

// checkFirstRune checks the first character of an unquoted value.
func (s *scanner) checkFirstRune(c rune) {
	switch {
	case strings.ContainsRune("“”„‟‘’‚‛«»", c):
		s.slip(s.pos, "%c is a typographic quote, which YAML treats as an ordinary character: write \" or '", c)
	case isOddSpace(c):
		s.oddSpace(s.pos)
	case strings.ContainsRune("*&!%@`", c):
		s.errorf(s.pos, "a value can't begin with %c: put it in quotes", c)
	}
}

// checkFlowColon checks a field in braces for a missing space after its only colon, as in
// {rate:10}.
func (s *scanner) checkFlowColon() {
	const maxRunes = 200 // bounds the work on long lines
	name, value, found := strings.Cut(string(s.text[s.pos:min(len(s.text), s.pos+maxRunes)]), ":")
	if end := strings.IndexAny(value, ",}"); end >= 0 {
		value = value[:end]
	}
	switch at := s.pos + len([]rune(name)) + 1; {
	case !found || name == "" || strings.ContainsFunc(name, func(c rune) bool { return !isFieldLetter(c) }) ||
		value == "" || value[0] == ' ' || strings.Contains(value+" ", ": "):
	case isOddSpace(s.text[at]):
		s.oddSpace(at)
	default:
		s.missingSpace(at, name, value)
	}
}

// scanQuoted handles one character of a quoted string.
func (s *scanner) scanQuoted(c rune) {
	switch {
	case s.quote == '"' && c == '\\':
		s.pos++
	case c != s.quote:
	case c == '\'' && s.pos+1 < len(s.text) && s.text[s.pos+1] == '\'':
		s.pos++
	default:
		s.quote = 0
		rest := s.text[s.pos+1:]
		next := slices.IndexFunc(rest, func(c rune) bool { return !unicode.IsSpace(c) })
		if len(s.open) == 0 && next >= 0 && !strings.ContainsRune("#,:", rest[next]) {
			s.errorf(s.pos+1, "unexpected text after the closing quote: quote the whole value")
		}
	}
}

// close closes the innermost open bracket.
func (s *scanner) close(c rune) {
	last := s.open[len(s.open)-1]
	if closing[last.char] != c {
		s.errorf(s.pos, "this %c does not match the %c at line %d, column %d: add %c first",
			c, last.char, last.line, last.column, closing[last.char])
	}
	s.open = s.open[:len(s.open)-1]
}

// isOddSpace reports whether c looks blank or is invisible, but is not whitespace in YAML.
func isOddSpace(c rune) bool {
	return c != ' ' && c != '\t' && (unicode.Is(unicode.Zs, c) || unicode.Is(unicode.Cf, c))
}

func (s *scanner) oddSpace(at int) {
	name := "a special space character"
	switch s.text[at] {
	case '\u00a0', '\u202f':
		name = "a non-breaking space"
	case '\u200b', '\ufeff':
		name = "a zero-width space"
	}
	s.slip(at, "%s (U+%04X), probably from a web page or word processor: use a plain space", name, s.text[at])
	if e := s.slips[s.line]; e != nil && e.Column == at+1 {
		e.Misleads = strings.TrimSpace(string(s.text[:at])) == ""
	}
}

// truncate shortens text for a message.
func truncate(text string) string {
	const maxRunes = 40
	if letters := []rune(text); len(letters) > maxRunes {
		return string(letters[:maxRunes]) + "..."
	}
	return text
}
