package headers

import (
	"iter"
	"slices"
	"strings"
)

// hops yields the entries of an address header from right to left, because only the last entries
// were written by trusted proxies.
func hops(header string, fields []string) iter.Seq[string] {
	return func(yield func(string) bool) {
		isForwarded := strings.EqualFold(header, forwarded)
		for _, field := range slices.Backward(fields) {
			for more := true; more; {
				var entry string
				if isForwarded {
					field, entry, more = cutLastUnquoted(field, ',')
					entry = forParameter(entry)
				} else {
					comma := strings.LastIndexByte(field, ',')
					field, entry, more = field[:max(comma, 0)], strings.TrimSpace(field[comma+1:]), comma >= 0
				}
				if !yield(entry) {
					return
				}
			}
		}
	}
}

// forParameter returns the "for" parameter of an element of Forwarded, without an obfuscated port.
// It returns "unknown" unless there is exactly one, and "" for an empty element.
func forParameter(element string) string {
	if strings.TrimSpace(element) == "" {
		return ""
	}
	node, count := "", 0
	for more := true; more; {
		var pair string
		element, pair, more = cutLastUnquoted(element, ';')
		if name, value, _ := strings.Cut(strings.TrimSpace(pair), "="); strings.EqualFold(name, "for") {
			node, count = strings.Trim(value, `"`), count+1
		}
	}
	if node, _, _ = strings.Cut(node, ":_"); count != 1 || node == "" { // ":_" starts an obfuscated port
		return "unknown"
	}
	return node
}

// cutLastUnquoted cuts text at the last separator outside of quoted strings. It scans from the right,
// so a quote that a client has left open cannot hide what a proxy has appended.
func cutLastUnquoted(text string, separator byte) (before, after string, found bool) {
	quoted := false
	for i := len(text) - 1; i >= 0; i-- {
		switch {
		case text[i] == separator && !quoted:
			return text[:i], text[i+1:], true
		case text[i] == '"' && (!quoted || i == 0 || text[i-1] != '\\'): // an opening quote follows "="
			quoted = !quoted
		}
	}
	return "", text, false
}
