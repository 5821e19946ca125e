package web

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"strconv"
	"unicode/utf16"
	"unicode/utf8"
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

// validateJSON checks that body is exactly one JSON value and valid Unicode. encoding/json would
// replace all invalid text with U+FFFD, so that different keys would share a bucket.
func validateJSON(body []byte) error {
	if len(bytes.TrimSpace(body)) == 0 {
		return errors.New("the body is empty: want a JSON object")
	}
	if !utf8.Valid(body) {
		return errors.New("the body is not UTF-8: use key_base64 for a binary key")
	}
	if json.Valid(body) {
		return validateSurrogates(body)
	}
	err := json.Unmarshal(body, new(json.RawMessage))
	if syntax, ok := errors.AsType[*json.SyntaxError](err); ok {
		return fmt.Errorf("the body is not JSON: byte %d: %w", syntax.Offset, err)
	}
	return fmt.Errorf("the body is not JSON: %w", err)
}

// validateSurrogates rejects unpaired surrogate escapes, such as a lone \ud83d. The body must be
// valid JSON, so that every backslash starts a complete escape within a string.
func validateSurrogates(body []byte) error {
	for i := 0; i < len(body); i++ {
		if body[i] != '\\' {
			continue
		}
		first, ok := unicodeEscape(body[i:])
		if !ok {
			i++ // a two-character escape such as \n
			continue
		}
		at := i
		i += 5
		if !utf16.IsSurrogate(first) {
			continue
		}
		second, ok := unicodeEscape(body[i+1:])
		if !ok || utf16.DecodeRune(first, second) == utf8.RuneError {
			return fmt.Errorf("byte %d: %s is an unpaired surrogate: use key_base64 for a binary key", at+1,
				body[at:at+6])
		}
		i += 6
	}
	return nil
}

// unicodeEscape returns the code unit of the \uXXXX escape at the start of text, if there is one.
func unicodeEscape(text []byte) (rune, bool) {
	if len(text) < 6 || text[0] != '\\' || text[1] != 'u' {
		return 0, false
	}
	n, err := strconv.ParseUint(string(text[2:6]), 16, 16)
	return rune(n), err == nil
}
