package resp

import (
	"bytes"
	"crypto/sha256"
	"encoding/binary"
	"encoding/hex"
	"regexp"
)

// luaNumber and luaName match a token at the start of a text, as Lua 5.1 delimits it.
var (
	luaNumber = regexp.MustCompile(`^\.?[0-9][0-9.]*([eE][+-]?)?\w*`)
	luaName   = regexp.MustCompile(`^\w+`)
)

const luaSpace = " \t\r\n\v\f"

// fingerprint returns a hash of the tokens of a Lua script. Scripts that differ only in comments
// and in the white space between tokens behave the same, and have the same fingerprint.
func fingerprint(text []byte) string {
	var tokens []byte
	for text = bytes.TrimLeft(text, luaSpace); len(text) > 0; text = bytes.TrimLeft(text, luaSpace) {
		n := commentLength(text)
		if n == 0 {
			n = tokenLength(text)
			tokens = append(binary.AppendUvarint(tokens, uint64(n)), text[:n]...)
		}
		text = text[n:]
	}
	sum := sha256.Sum256(tokens)
	return hex.EncodeToString(sum[:12])
}

// commentLength returns the length of the comment at the start of text, or 0. An unterminated long
// comment is a syntax error. It is not skipped, so that the script matches no valid script.
func commentLength(text []byte) int {
	rest, ok := bytes.CutPrefix(text, []byte("--"))
	if !ok {
		return 0
	}
	if n, closed := longBracket(rest); n > 0 && closed {
		return 2 + n
	} else if n > 0 {
		return 0
	}
	if n := bytes.IndexAny(text, "\r\n"); n >= 0 {
		return n
	}
	return len(text)
}

// tokenLength returns the length of the token at the start of text, which must not be empty. An
// unterminated string extends to the end of text.
func tokenLength(text []byte) int {
	if n, _ := longBracket(text); n > 0 {
		return n
	}
	if quote := text[0]; quote == '"' || quote == '\'' {
		for i := 1; i < len(text); i++ {
			switch text[i] {
			case '\\':
				i++
			case quote:
				return i + 1
			}
		}
		return len(text)
	}
	for _, pattern := range []*regexp.Regexp{luaNumber, luaName} {
		if n := len(pattern.Find(text)); n > 0 {
			return n
		}
	}
	for _, operator := range []string{"...", "..", "==", "~=", "<=", ">="} {
		if bytes.HasPrefix(text, []byte(operator)) {
			return len(operator)
		}
	}
	return 1
}

// longBracket returns the length of the [[text]] or [=[text]=] at the start of text, or 0.
func longBracket(text []byte) (n int, closed bool) {
	rest, ok := bytes.CutPrefix(text, []byte("["))
	if !ok {
		return 0, false
	}
	level := len(rest) - len(bytes.TrimLeft(rest, "="))
	body, ok := bytes.CutPrefix(rest[level:], []byte("["))
	if !ok {
		return 0, false
	}
	_, after, closed := bytes.Cut(body, []byte("]"+string(rest[:level])+"]"))
	return len(text) - len(after), closed
}
