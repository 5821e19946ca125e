package weblog

import (
	"regexp"
	"strings"
	"time"

	"github.com/tidwall/gjson"
)

// A prefix is text that a log collector adds to a server's lines. cut removes it and reports
// whether it was present.
type prefix struct {
	title string
	cut   func(line string) (rest string, ok bool)
}

// prefixes are tried in this order, repeatedly, until none matches.
var prefixes = []prefix{
	{"docker compose logs", cutCompose},
	{"kubectl logs --prefix", cutPod},
	{"syslog", cutSyslog},
	{"CRI", cutCRI},
	{"timestamps", cutTimestamp},
	{"JSON envelope", cutEnvelope},
}

// maxPrefixes is the maximum number of prefixes removed from one line.
const maxPrefixes = 4

// layers holds a line and its remainder after each prefix: text[i] is the line without its first i
// prefixes.
type layers struct {
	text     [maxPrefixes + 1]string
	prefixes [maxPrefixes]*prefix
	n        int // number of prefixes
}

// cut fills l by removing the prefixes from line.
func (l *layers) cut(line string) {
	l.n, l.text[0] = 0, withoutColours(line)
next:
	for l.n < maxPrefixes {
		for i := range prefixes {
			if rest, ok := prefixes[i].cut(l.text[l.n]); ok {
				l.prefixes[l.n] = &prefixes[i]
				l.n++
				l.text[l.n] = rest
				continue next
			}
		}
		return
	}
}

var colours = regexp.MustCompile("\x1b\\[[0-9;]*m")

// withoutColours removes ANSI color codes, which Docker puts around container names.
func withoutColours(line string) string {
	if strings.IndexByte(line, '\x1b') < 0 {
		return line
	}
	return colours.ReplaceAllString(line, "")
}

// cutCompose removes the "web-1  | " of docker compose logs and docker service logs.
func cutCompose(line string) (string, bool) {
	end := 0
	for end < len(line) && isNameByte(line[end]) {
		end++
	}
	rest := strings.TrimLeft(line[end:], " ")
	if end == 0 || !strings.HasPrefix(rest, "|") || len(rest) == len(line)-end {
		return "", false
	}
	return strings.TrimPrefix(rest[1:], " "), true
}

func isNameByte(c byte) bool {
	return c >= 'a' && c <= 'z' || c >= 'A' && c <= 'Z' || c >= '0' && c <= '9' || strings.IndexByte("-_.@", c) >= 0
}

// cutPod removes the "[pod/web-7d9/nginx] " of kubectl logs --prefix.
func cutPod(line string) (string, bool) {
	if !strings.HasPrefix(line, "[pod/") {
		return "", false
	}
	_, rest, ok := strings.Cut(line, "] ")
	return rest, ok
}

// cutCRI removes the "2026-12-24T08:00:00.123456789Z stdout F " of container logs on a Kubernetes
// node.
func cutCRI(line string) (string, bool) {
	rest, ok := cutTimestamp(line)
	stream, rest, _ := strings.Cut(rest, " ")
	tag, rest, more := strings.Cut(rest, " ")
	return rest, ok && more && (stream == "stdout" || stream == "stderr") && (tag == "F" || tag == "P")
}

// cutTimestamp removes the time that docker logs -t and kubectl logs --timestamps add.
func cutTimestamp(line string) (string, bool) {
	if len(line) < 20 || line[4] != '-' || line[10] != 'T' {
		return "", false
	}
	stamp, rest, ok := strings.Cut(line, " ")
	if !ok {
		return "", false
	}
	_, err := time.Parse(time.RFC3339, stamp)
	return rest, err == nil
}

// Syslog headers as they appear in files, in journalctl and on the network. syslogStart ends with a
// tag such as "nginx[812]:".
var (
	syslogStart = regexp.MustCompile(`^(?:<\d{1,3}>)?(?:` +
		`[A-Z][a-z][a-z] [ \d]\d \d\d:\d\d:\d\d(?:\.\d+)?` + // RFC 3164, journalctl -o short and short-precise
		`|\d{4}-\d\d-\d\dT\d\d:\d\d:\d\d(?:[.,]\d+)?(?:Z|[+-]\d\d:?\d\d)` + // rsyslog, journalctl -o short-iso
		`|[A-Z][a-z][a-z] \d{4}-\d\d-\d\d \d\d:\d\d:\d\d(?:\.\d+)? \S+` + // journalctl -o short-full
		`|\d{9,11}\.\d{6}` + // journalctl -o short-unix
		`) (?:[\w:][^ "\[]* )?[\w(][^ "\[]*(?:\[[^ \]]*\])?: `)
	syslog5424 = regexp.MustCompile(`^<\d{1,3}>1 \S+ \S+ \S+ \S+ \S+ (?:-|(?:\[(?:[^"\]]|"(?:[^"\\]|\\.)*")*\])+) `)
)

// cutSyslog removes a syslog header such as "Dec 24 08:00:00 web1 nginx: ".
func cutSyslog(line string) (string, bool) {
	if len(line) < 16 || line[0] != '<' && line[3] != ' ' && line[4] != '-' && line[10] != '.' {
		return "", false
	}
	for _, form := range []*regexp.Regexp{syslogStart, syslog5424} {
		if at := form.FindStringIndex(line); at != nil {
			return strings.TrimPrefix(line[at[1]:], "\ufeff"), true
		}
	}
	return "", false
}

// cutEnvelope extracts a line from a JSON envelope, as written by Docker, journalctl, Fluent Bit
// and Filebeat.
func cutEnvelope(line string) (string, bool) {
	if !strings.HasPrefix(line, "{") {
		return "", false
	}
	for _, name := range []string{"log", "MESSAGE", "message"} {
		if strings.Contains(line, `"`+name+`"`) {
			if inner := gjson.Get(line, name); inner.Type == gjson.String && inner.Str != "" {
				return withoutColours(strings.TrimRight(inner.Str, "\r\n")), true
			}
		}
	}
	return "", false
}
