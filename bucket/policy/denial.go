package policy

import (
	"encoding/base32"
	"fmt"
	"strings"
)

// DenialID names a denial, so that a person can ask for its reason. It is random, and says nothing by itself. The zero DenialID is none.
type DenialID [5]byte

// denialLetters leave out those that look like digits.
var denialLetters = base32.NewEncoding("0123456789ABCDEFGHJKMNPQRSTVWXYZ").WithPadding(base32.NoPadding)

// String returns a text such as 7QK2-M9TD, or "" for none.
func (id DenialID) String() string {
	if id == (DenialID{}) {
		return ""
	}
	text := denialLetters.EncodeToString(id[:])
	return text[:4] + "-" + text[4:]
}

// MarshalText implements encoding.TextMarshaler.
func (id DenialID) MarshalText() ([]byte, error) { return []byte(id.String()), nil }

var typedDenial = strings.NewReplacer("-", "", "–", "", " ", "", "O", "0", "I", "1", "L", "1")

// UnmarshalText reads an ID as people type it: in small letters too, and with O for 0. An empty text is none. The error wraps ErrInvalid.
func (id *DenialID) UnmarshalText(text []byte) error {
	if *id = (DenialID{}); len(text) == 0 {
		return nil
	}
	letters := typedDenial.Replace(strings.ToUpper(strings.TrimSpace(string(text))))
	b, err := denialLetters.DecodeString(letters)
	if err != nil || len(letters) != 8 || len(b) != len(id) {
		return fmt.Errorf("%w: want the ID of a denial, such as 7QK2-M9TD", ErrInvalid)
	}
	*id = DenialID(b)
	return nil
}
