package policy

import (
	"crypto/sha256"
	"encoding/base64"
	"strings"
)

const basic = "basic "

// KeyOf returns the API key in the value of a header or an attribute: the key itself, "Bearer KEY", or
// HTTP Basic credentials. There the key is the password, or the user name if the password is empty or a
// placeholder of one character.
func KeyOf(text string) string {
	text = BareKey(text)
	if len(text) <= len(basic) || !strings.EqualFold(text[:len(basic)], basic) {
		return text
	}
	credentials, err := base64.StdEncoding.DecodeString(strings.TrimSpace(text[len(basic):]))
	if err != nil {
		return text
	}
	key, password, _ := strings.Cut(string(credentials), ":")
	if len(password) > 1 {
		key = password
	}
	if key = BareKey(key); key == "" {
		return text
	}
	return key
}

// FormerHash returns the hash of Basic credentials as they are sent. Older versions did not decode them,
// so a key may be registered under that hash. ok is false for any other text.
func FormerHash(text string) (h KeyHash, ok bool) {
	if sent := BareKey(text); sent != KeyOf(text) {
		return sha256.Sum256([]byte(sent)), true
	}
	return h, false
}
