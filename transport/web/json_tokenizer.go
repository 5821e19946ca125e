package web

import (
	"bytes"
	"encoding/json"
	"io"
)

// A tokenizer splits JSON that has already been validated. It returns the same tokens as a
// json.Decoder with UseNumber, but is faster: the decoder validates every value again, and
// allocates an error for each only to discard it.
type tokenizer struct{ rest []byte }

func (t *tokenizer) skip() { t.rest = bytes.TrimLeft(t.rest, " \t\r\n,:") }

// More reports whether the current object or array has another element.
func (t *tokenizer) More() bool {
	t.skip()
	return len(t.rest) > 0 && t.rest[0] != '}' && t.rest[0] != ']'
}

// next returns the text of the next token, or nil at the end of the input.
func (t *tokenizer) next() (text []byte) {
	t.skip()
	if len(t.rest) == 0 {
		return nil
	}
	end := 1
	switch t.rest[0] {
	case '{', '}', '[', ']':
	case '"':
		for ; t.rest[end] != '"'; end++ {
			if t.rest[end] == '\\' {
				end++
			}
		}
		end++
	default:
		if end = bytes.IndexAny(t.rest, " \t\r\n,}]"); end < 0 {
			end = len(t.rest)
		}
	}
	text, t.rest = t.rest[:end], t.rest[end:]
	return text
}

// Token returns the next token, or io.EOF.
func (t *tokenizer) Token() (json.Token, error) {
	text := t.next()
	if len(text) == 0 {
		return nil, io.EOF
	}
	switch text[0] {
	case '{', '}', '[', ']':
		return json.Delim(text[0]), nil
	case 't', 'f':
		return text[0] == 't', nil
	case 'n':
		return nil, nil
	case '"':
		if bytes.IndexByte(text, '\\') < 0 {
			return string(text[1 : len(text)-1]), nil
		}
		var s string
		err := json.Unmarshal(text, &s)
		return s, err
	}
	return json.Number(text), nil
}

// Value returns the raw text of the next value, which must exist.
func (t *tokenizer) Value() json.RawMessage {
	t.skip()
	for all, depth := t.rest, 0; ; {
		switch t.next()[0] {
		case '{', '[':
			depth++
		case '}', ']':
			depth--
		}
		if end := len(all) - len(t.rest); depth == 0 {
			return all[:end:end]
		}
	}
}
