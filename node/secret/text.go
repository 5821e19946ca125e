package secret

import (
	"bytes"
	"encoding/base64"
	"encoding/hex"
	"errors"
	"fmt"
	"os"
	"strings"

	"golang.org/x/text/encoding/unicode"
	"golang.org/x/text/transform"
)

// MinBytes is the minimum length of a secret.
const MinBytes = 16

const (
	magic       = "drossel secrets" // starts the first line, and is followed by the version
	fileVersion = "1"
	fileComment = `# Written by "drossel secret". Nodes read it again when it changes. ` +
		`Whoever can read it can take part in the cluster.`
)

// otherKeywords has the keyword of the second secret in a file, for each step.
var otherKeywords = map[Step]string{Added: "added", Used: "old"}

// Parse decodes a secret, which is either raw bytes or the output of Set.Text.
func Parse(secret []byte) (Set, error) {
	if text, ok := asText(secret); ok {
		return parseText(text)
	}
	if len(secret) < MinBytes {
		return Set{}, fmt.Errorf("the secret has %d bytes, want at least %d", len(secret), MinBytes)
	}
	return initialSet(secret, secretSalt), nil
}

// Trim removes trailing newlines, which are not part of the secret, from the content of a secret
// file.
func Trim(text []byte) []byte { return bytes.TrimRight(text, "\r\n") }

// asText reports whether text is the output of Set.Text, and returns it as UTF-8. It tolerates the
// byte-order mark and the white space that an editor may have added.
func asText(text []byte) (string, bool) {
	plain, _, err := transform.Bytes(unicode.BOMOverride(transform.Nop), text)
	if err != nil {
		return "", false
	}
	s := strings.TrimSpace(string(plain))
	return s, strings.HasPrefix(s, magic)
}

func parseText(text string) (Set, error) {
	s := Set{salt: secretSalt}
	lines := strings.Split(strings.ReplaceAll(text, "\r", "\n"), "\n")
	if v := strings.TrimSpace(strings.TrimPrefix(lines[0], magic)); v != fileVersion {
		return s, fmt.Errorf("the secret file has version %q, this build reads %s: update it", v, fileVersion)
	}
	seen := make(map[string]bool)
	damaged := func(line int, err error) error { // does not quote the line, which may contain a secret
		return fmt.Errorf("the secret file is damaged at line %d: %w: copy it again from another node", line, err)
	}
	for i, line := range lines[1:] {
		fields := strings.Fields(line)
		if len(fields) == 0 || strings.HasPrefix(fields[0], "#") {
			continue
		}
		keyword := strings.ToLower(fields[0])
		if len(fields) != 2 || seen[keyword] {
			return s, damaged(i+2, errors.New("want a keyword and a value, and each keyword only once"))
		}
		seen[keyword] = true
		if err := s.setField(keyword, fields[1]); err != nil {
			return s, damaged(i+2, err)
		}
	}
	if !seen["identity"] || !seen["used"] || seen["added"] && seen["old"] {
		return s, errors.New("the secret file is damaged: want an identity, a secret in use, and at most one other: " +
			"copy it again from another node")
	}
	return s, nil
}

// setField applies one line of a secret file.
func (s *Set) setField(keyword, value string) (err error) {
	if keyword == "identity" {
		b, err := hex.DecodeString(value)
		if n := len(s.identity.ids); err == nil && len(b) != n+len(s.identity.hash) {
			err = errors.New("the length is wrong")
		} else if err == nil {
			copy(s.identity.ids[:], b)
			copy(s.identity.hash[:], b[n:])
		}
		return err
	}
	secret, err := base64.StdEncoding.DecodeString(value)
	if err == nil && len(secret) < MinBytes {
		err = errors.New("the secret is too short")
	}
	switch keyword {
	case "used":
		s.active = secret
	case otherKeywords[Added]:
		s.other, s.step = secret, Added
	case otherKeywords[Used]:
		s.other, s.step = secret, Used
	default:
		err = errors.New("unknown keyword")
	}
	return err
}

// Text encodes the set for a secret file. Parse is its inverse.
func (s Set) Text() []byte {
	var b strings.Builder
	fmt.Fprintf(&b, "%s %s\n%s\n", magic, fileVersion, fileComment)
	fmt.Fprintf(&b, "identity %x%x\n", s.identity.ids, s.identity.hash)
	fmt.Fprintf(&b, "used %s\n", base64.StdEncoding.EncodeToString(s.active))
	if s.other != nil {
		fmt.Fprintf(&b, "%s %s\n", otherKeywords[s.step], base64.StdEncoding.EncodeToString(s.other))
	}
	return []byte(b.String())
}

// Read reads a secret file.
func Read(name string) (Set, error) {
	text, err := os.ReadFile(name)
	if err != nil {
		return Set{}, err
	}
	s, err := Parse(Trim(text))
	if err != nil {
		err = fmt.Errorf("%s: %w", name, err)
	}
	return s, err
}
