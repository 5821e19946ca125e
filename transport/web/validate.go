package web

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"strconv"
	"unicode/utf16"
	"unicode/utf8"
)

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
