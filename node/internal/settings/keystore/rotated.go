package keystore

import (
	"slices"
	"strings"
	"time"
)

// The entry of an API key in its grace period has two expiries: the one from before its rotation, which may
// be the zero time, and then the end of the grace period. All releases apply the last.

// FormerExpiry returns the expiry that the API key in an entry had before it was rotated.
func FormerExpiry(text string) (_ time.Time, rotated bool) {
	_, name, _ := readName(text) // an invalid entry has no expiry
	i := expiryPart(name.Parts)
	if i < 0 || i+1 == len(name.Parts) || !isExpiry(name.Parts[i+1]) {
		return time.Time{}, false
	}
	former, err := time.Parse(time.RFC3339, name.Parts[i][len(expiryPrefix):])
	return former, err == nil
}

// WithFormerExpiry marks the text of an APIKeyEntry as rotated, if the key expires.
func WithFormerExpiry(text string, former time.Time) string {
	id, name, _ := readName(text) // APIKeyEntry has written it
	i := expiryPart(name.Parts)
	if i < 0 {
		return text
	}
	name.Parts = slices.Insert(name.Parts, i, expiryPrefix+former.UTC().Format(time.RFC3339Nano))
	return string(appendName(nil, id, &name))
}

// expiryPart returns the index of the first expiry, or -1.
func expiryPart(parts []string) int {
	for i := apiKeyParts; i < len(parts); i++ {
		if isExpiry(parts[i]) {
			return i
		}
	}
	return -1
}

func isExpiry(part string) bool { return strings.HasPrefix(part, expiryPrefix) }
