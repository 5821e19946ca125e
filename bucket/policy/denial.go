package policy

import (
	"encoding/base32"
	"fmt"
	"strings"
)

// A DenialID identifies a denial, so that its reason can be looked up later. It is random and
// carries no information. The zero value means no denial.
type DenialID [5]byte

// denialEncoding is Crockford's base32, which omits letters that look like digits.
var denialEncoding = base32.NewEncoding("0123456789ABCDEFGHJKMNPQRSTVWXYZ").WithPadding(base32.NoPadding)

// String returns the ID in the form 7QK2-M9TD, or "" for the zero ID.
func (id DenialID) String() string {
	if id == (DenialID{}) {
		return ""
	}
	text := denialEncoding.EncodeToString(id[:])
	return text[:4] + "-" + text[4:]
}

// MarshalText implements encoding.TextMarshaler.
func (id DenialID) MarshalText() ([]byte, error) { return []byte(id.String()), nil }

var denialNormalizer = strings.NewReplacer("-", "", "–", "", " ", "", "O", "0", "I", "1", "L", "1")

// UnmarshalText parses an ID, tolerating typing variations such as lower case and O for 0. Empty
// text is the zero ID. The error wraps ErrInvalid.
func (id *DenialID) UnmarshalText(text []byte) error {
	*id = (DenialID{})
	if len(text) == 0 {
		return nil
	}
	letters := denialNormalizer.Replace(strings.ToUpper(strings.TrimSpace(string(text))))
	b, err := denialEncoding.DecodeString(letters)
	if err != nil || len(letters) != 8 || len(b) != len(id) {
		return fmt.Errorf("%w: want the ID of a denial, such as 7QK2-M9TD", ErrInvalid)
	}
	*id = DenialID(b)
	return nil
}
