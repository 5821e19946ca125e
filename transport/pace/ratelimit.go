package pace

import (
	"strings"
	"time"
)

// waitFromRateLimit parses RateLimit (draft-ietf-httpapi-ratelimit-headers), and returns the
// longest wait among the exhausted limits. The header is a list of items such as "burst";r=0;t=30,
// or "burst";a=0;w=30 since draft 12. Names, units, unknown parameters and malformed items are
// ignored. Draft 07 has a different syntax for a single limit: limit=100, remaining=0, reset=30.
func waitFromRateLimit(fields []string) (longest time.Duration, found bool) {
	for _, field := range fields {
		if wait, ok := waitFromDraft07(field); ok {
			longest, found = max(longest, wait), true
		}
		for member := range splitUnquoted(field, ',') {
			var empty bool
			var wait time.Duration
			var has bool
			for parameter := range splitUnquoted(member, ';') {
				switch name, value, _ := strings.Cut(strings.Trim(parameter, " \t"), "="); name {
				case "r", "a":
					remaining, ok := parseInteger(value, 1)
					empty = ok && remaining == 0
				case "t", "w":
					wait, has = parseInteger(value, time.Second)
				}
			}
			if empty && has {
				longest, found = max(longest, wait), true
			}
		}
	}
	return longest, found
}

// waitFromDraft07 parses RateLimit in the syntax of draft 07.
func waitFromDraft07(field string) (wait time.Duration, found bool) {
	var empty, has bool
	for member := range strings.SplitSeq(field, ",") {
		switch name, value, _ := strings.Cut(strings.Trim(member, " \t"), "="); name {
		case "remaining":
			remaining, ok := parseInteger(value, 1)
			empty = ok && remaining == 0
		case "reset":
			wait, has = parseInteger(value, time.Second)
		}
	}
	if !empty || !has {
		return 0, false
	}
	return wait, true
}

// parseInteger is parseNumber without fractions, as in structured fields.
func parseInteger(text string, unit time.Duration) (time.Duration, bool) {
	if strings.Contains(text, ".") {
		return 0, false
	}
	return parseNumber(text, unit)
}

// splitUnquoted splits text at separators outside of quoted strings (RFC 9651, section 3.3.3).
func splitUnquoted(text string, separator byte) func(yield func(string) bool) {
	return func(yield func(string) bool) {
		begin, quoted := 0, false
		for i := 0; i < len(text); i++ {
			switch c := text[i]; {
			case quoted && c == '\\':
				i++ // skip the escaped character
			case c == '"':
				quoted = !quoted
			case !quoted && c == separator:
				if !yield(text[begin:i]) {
					return
				}
				begin = i + 1
			}
		}
		yield(text[begin:])
	}
}
