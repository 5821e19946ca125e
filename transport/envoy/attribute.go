package envoy

import (
	"strconv"
	"strings"
)

// The attributes that every descriptor has in addition to its entries.
const (
	// DomainAttribute is the domain of the request.
	DomainAttribute = "domain"
	// DescriptorAttribute lists the descriptor's keys. See DescriptorText.
	DescriptorAttribute = "descriptor"
)

// notAttribute is the negation keyword in conditions, so no condition could match an attribute with
// this name.
const notAttribute = "not"

// AttributeNames returns the unique attribute name for each of a descriptor's keys, in order. The
// name is the key itself, with two exceptions. Bytes that are invalid or special in a name are
// percent-encoded, so "a b" becomes "a%20b". A name that is already taken gets a number, so a
// second "user" becomes "user#2". The names domain, descriptor and not are always taken.
func AttributeNames(keys []string) []string {
	names := make([]string, len(keys))
	taken := map[string]string{DomainAttribute: "", DescriptorAttribute: ""}
	for i, key := range keys {
		names[i] = uniqueName(escapeKey(key), taken)
		taken[names[i]] = ""
	}
	return names
}

// DescriptorText returns the value of the attribute "descriptor": the keys, escaped as in
// AttributeNames and joined with commas. Different lists of keys have different texts.
func DescriptorText(keys []string) string {
	if len(keys) == 1 {
		return escapeKey(keys[0])
	}
	escapedKeys := make([]string, 0, 8) // stays on the stack
	for _, key := range keys {
		escapedKeys = append(escapedKeys, escapeKey(key))
	}
	return strings.Join(escapedKeys, ",")
}

// AttributeValue returns the attribute value for an entry's value. An empty attribute would count
// as absent, so a zero byte is prepended to an empty value. To keep values distinct, one is also
// prepended to a value that starts with a zero byte. All other values are unchanged.
func AttributeValue(value string) string {
	if value == "" || value[0] == 0 {
		return "\x00" + value
	}
	return value
}

// uniqueName returns name, with a number appended if it is taken.
func uniqueName(name string, taken map[string]string) string {
	if _, isTaken := taken[name]; !isTaken && name != notAttribute {
		return name
	}
	for n := 2; ; n++ {
		numbered := name + "#" + strconv.Itoa(n)
		if _, isTaken := taken[numbered]; !isTaken {
			return numbered
		}
	}
}

// isLiteral reports whether c can appear in a name unescaped. The other bytes are either invalid in
// names or special: "|" in a policy's key, "*" in a pattern, "," in DescriptorText, and "#" and "%"
// in this encoding.
func isLiteral(c byte) bool {
	switch c {
	case '"', '\'', '`', '\\', '|', '*', ',', '#', '%':
		return false
	}
	return c > ' ' && c <= '~'
}

func escapeKey(key string) string {
	plain := true
	for i := range len(key) {
		plain = plain && isLiteral(key[i])
	}
	if plain {
		return key
	}
	const digits = "0123456789ABCDEF"
	var b strings.Builder
	for i := range len(key) {
		if c := key[i]; isLiteral(c) {
			b.WriteByte(c)
		} else {
			b.WriteString(string([]byte{'%', digits[c>>4], digits[c&15]}))
		}
	}
	return b.String()
}
