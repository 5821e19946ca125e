package weblog

import (
	"strconv"
	"time"

	"github.com/drossel-dev/drossel/transport/headers"
)

// An Entry is one logged request. Fields that the log gives as "-" are empty.
type Entry struct {
	// File is the file name if several files are read, and "" otherwise. Line is the 1-based line
	// number.
	File string
	Line int
	// At is the logged arrival time, in UTC. Most servers log whole seconds.
	At time.Time
	// IP is the client's IPv4 or IPv6 address, or its host name if the server resolves names.
	IP string
	// Ident and User are the client's names according to RFC 1413 and HTTP authentication.
	Ident, User string
	// Method, Path, Query and Proto are the parts of the request line. Path excludes the query, and
	// Query the question mark. Neither is decoded. All four are empty if the request line was
	// malformed.
	Method, Path, Query, Proto string
	// Host is the requested host, possibly with a port. It comes from an absolute request target or
	// from a separate field.
	Host string
	// Status is the HTTP status code, or 0 if it was not logged.
	Status int
	// Bytes is the size of the response body, or 0 if it was not logged.
	Bytes int64
	// Referer and Agent are the Referer and User-Agent headers. The common log format has neither.
	Referer, Agent string
}

var attributes = []struct {
	name string
	of   func(*Entry) string
}{
	{"agent", func(e *Entry) string { return e.Agent }},
	{"host", func(e *Entry) string { return headers.Host(e.Host) }},
	{"ident", func(e *Entry) string { return e.Ident }},
	{"ip", func(e *Entry) string { return e.IP }},
	{"method", func(e *Entry) string { return e.Method }},
	{"path", func(e *Entry) string { return e.Path }},
	{"proto", func(e *Entry) string { return e.Proto }},
	{"query", func(e *Entry) string { return e.Query }},
	{"referer", func(e *Entry) string { return e.Referer }},
	{"route", func(e *Entry) string { return headers.Path(e.Path) }},
	{"status", func(e *Entry) string {
		if e.Status == 0 {
			return ""
		}
		return strconv.Itoa(e.Status)
	}},
	{"user", func(e *Entry) string { return e.User }},
}

// AttributeNames returns a new sorted slice of the names that Attribute accepts: agent, host,
// ident, ip, method, path, proto, query, referer, route (the decoded and cleaned path, as nodes
// receive it), status and user.
func AttributeNames() []string {
	names := make([]string, len(attributes))
	for i, a := range attributes {
		names[i] = a.name
	}
	return names
}

// Attribute returns the value of the named attribute and reports whether it is present. An
// attribute is absent if it was logged as "-", is empty, or is not in AttributeNames.
func (e *Entry) Attribute(name string) (string, bool) {
	for _, a := range attributes {
		if a.name == name {
			value := a.of(e)
			return value, value != ""
		}
	}
	return "", false
}

// Attributes returns a new map of all attributes that are present.
func (e *Entry) Attributes() map[string]string {
	m := make(map[string]string, len(attributes))
	for _, a := range attributes {
		if value := a.of(e); value != "" {
			m[a.name] = value
		}
	}
	return m
}
