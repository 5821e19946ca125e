package weblog

import (
	"errors"
	"regexp"
	"strings"

	"github.com/tidwall/gjson"
)

// One line can hold several requests, and a parser would see only the first. Such a line is split
// where that is unambiguous, and counted as unparsable otherwise.

var errJoined = errors.New("several requests on one line; a line break is missing between them")

var (
	adjacentObjects = regexp.MustCompile(`\}[ \t,]*\{`)
	quotedRequest   = regexp.MustCompile(`[^\\]"[A-Z]+ [^ "]+ HTTP/[\d.]+"`)
)

// split returns the parts of a line without its prefixes, or nil if it has only one. The parts are
// consecutive JSON objects, or the lines in a collector's envelope.
func (l *layers) split() (parts []string) {
	for _, text := range l.text[:l.n+1] {
		switch {
		case strings.Contains(text, "\n"):
			return strings.Split(text, "\n")
		case strings.HasPrefix(text, "{") && strings.Count(text, "}") > 1 && adjacentObjects.MatchString(text):
			gjson.ForEachLine(text, func(value gjson.Result) bool {
				parts = append(parts, value.Raw)
				return true
			})
			if len(parts) > 1 {
				return parts
			}
			parts = nil
		}
	}
	return nil
}

// isJoined reports whether a line of text has more than one quoted request line.
func isJoined(line string) bool {
	return strings.Count(line, " HTTP/") > 1 && !strings.HasPrefix(line, "{") && !isOtherLayout(line) &&
		len(quotedRequest.FindAllStringIndex(line, 2)) > 1
}
