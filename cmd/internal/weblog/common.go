package weblog

import (
	"errors"
	"strconv"
	"strings"
	"time"
)

// Parse errors, in the order of the fields.
var (
	errHost        = errors.New("line does not start with a remote host")
	errClient      = errors.New("cannot identify the client address among the fields before the [time]")
	errVhost       = errors.New("no virtual host before the remote host")
	errExtraFields = errors.New("extra fields before the [time]; want remote host, ident and user")
	errStamp       = errors.New("no [time] after host, ident and user")
	errRequest     = errors.New(`missing or unterminated "request" after the time`)
	errStatus      = errors.New("status is not three digits")
	errBytes       = errors.New("size is not a whole number")
	errReferer     = errors.New(`missing or unterminated "referer" after the size`)
	errAgent       = errors.New(`missing or unterminated "agent" after the referer`)
)

// newCommon returns a parser for the NCSA common and combined log formats:
//
//	host ident user [time] "request" status bytes
//	host ident user [time] "request" status bytes "referer" "agent" "forwarded for" anything
//
// Fields are separated by one space. Ident and user may be missing.
func newCommon() parser { return commonParser(false) }

// newVhost is like newCommon for lines that start with the virtual host, usually with its port.
func newVhost() parser { return commonParser(true) }

func commonParser(vhost bool) parser {
	var stamp string
	var at time.Time
	return func(line string, s *record) error {
		head, lineStamp, rest, err := cutStamp(line)
		if err != nil {
			return err
		}
		if lineStamp != stamp { // consecutive lines often have the same time
			t, err := parseTime(lineStamp)
			if err != nil {
				return err
			}
			stamp, at = strings.Clone(lineStamp), t
		}
		s.At = at
		if err := s.parseHead(head, vhost); err != nil {
			return err
		}
		return s.parseTail(rest)
	}
}

// cutStamp splits a line around its [time]. A user name may contain spaces and brackets, so it
// takes the first bracketed text that looks like a time.
func cutStamp(line string) (head, stamp, rest string, err error) {
	for from := 0; ; {
		i := strings.Index(line[from:], " [")
		if i < 0 {
			break
		}
		head, from = line[:from+i], from+i+2
		stamp, rest, ok := strings.Cut(line[from:], "] ")
		if ok && stamp != "" && stamp[0] >= '0' && stamp[0] <= '9' && !isAddress(stamp) {
			return head, stamp, rest, nil
		}
	}
	return "", "", "", errStamp
}

// parseHead parses the fields before the time.
func (s *record) parseHead(head string, vhost bool) error {
	fields := strings.SplitN(head, " ", 5)
	at := hostIndex(fields)
	switch {
	case at < 0:
		return errClient
	case fields[at] == "":
		return errHost
	case vhost && at == 0:
		return errVhost
	case !vhost && at > 0:
		return errExtraFields
	}
	start := 0
	for _, f := range fields[:at] {
		start += len(f) + 1
	}
	host, rest, _ := strings.Cut(head[start:], " ")
	ident, user, _ := strings.Cut(rest, " ")
	user = strings.TrimPrefix(user, "["+host+"] - ") // written by ingress-nginx until 2019
	if user == `""` {                                // Apache's spelling of an empty name
		user = ""
	}
	s.peer = fieldValue(host)
	s.Ident = fieldValue(ident)
	s.User = fieldValue(user)
	if vhost {
		s.setVhost(fields[at-1], head[:start+len(host)])
	}
	return nil
}

// setVhost stores the field before the remote host. If that field is an address or part of an
// address list, it comes from a forwarding header instead. list is the line up to and including the
// remote host.
func (s *record) setVhost(vhost, list string) {
	switch {
	case strings.HasSuffix(vhost, ","):
		s.forwarded = list
	case isAddress(vhost):
		s.forwarded = vhost
	default:
		s.Host = fieldValue(vhost)
	}
}

// hostIndex returns the index of the remote host among the fields before the time, or -1. Normally
// it is 0. If the line starts with a virtual host or a log collector's prefix, the remote host is
// the next address, or the name before an ident of "-".
func hostIndex(fields []string) int {
	if len(fields) == 1 || isAddress(fields[0]) && !isAddress(fields[1]) {
		return 0
	}
	for i, f := range fields[1:] {
		if f == "-" {
			return i
		}
		if isAddress(f) {
			return i + 1
		}
	}
	if len(fields) > 3 {
		return -1
	}
	return 0
}

// parseTail parses the fields after the time.
func (s *record) parseTail(rest string) error {
	request, rest, ok := cutQuoted(rest)
	if !ok {
		return errRequest
	}
	s.setRequest(request)
	status, rest, _ := strings.Cut(rest, " ")
	if s.Status, ok = parseNumber(status, 3); !ok || status != "-" && len(status) != 3 {
		return errStatus
	}
	size, rest, _ := strings.Cut(rest, " ")
	n, ok := parseNumber(size, 18)
	if !ok {
		return errBytes
	}
	s.Bytes = int64(n)
	if strings.TrimSpace(rest) == "" { // the common format ends here
		return nil
	}
	if s.Referer, rest, ok = cutOptional(rest); !ok {
		return errReferer
	}
	if s.Agent, rest, ok = cutOptional(rest); !ok {
		return errAgent
	}
	if list, _, ok := cutQuoted(rest); ok && isAddressList(list) { // as in nginx's default configuration
		s.forwarded = list
	}
	return nil
}

// setRequest splits a request line into method, target and protocol. Clients can send anything, so
// it leaves the fields empty if request is malformed.
func (e *Entry) setRequest(request string) {
	method, target, ok := strings.Cut(request, " ")
	if !ok || !isMethod(method) {
		return
	}
	proto := ""
	if i := strings.LastIndexByte(target, ' '); i >= 0 && strings.HasPrefix(target[i+1:], "HTTP/") {
		target, proto = target[:i], target[i+1:]
	} else if !strings.HasPrefix(target, "/") { // HTTP/0.9 names no protocol
		return
	}
	if target == "" {
		return
	}
	e.Method, e.Proto = method, proto
	e.setTarget(target)
}

// setTarget splits a request target into host, path and query. e.Method must already be set.
func (e *Entry) setTarget(target string) {
	if e.Method == "CONNECT" {
		e.Host = target
		return
	}
	target, e.Query, _ = strings.Cut(target, "?")
	if scheme, after, ok := strings.Cut(target, "://"); ok && (scheme == "http" || scheme == "https") {
		e.Host, target, _ = strings.Cut(after, "/")
		target = "/" + target
	}
	e.Path = target
}

func isMethod(s string) bool {
	for _, c := range []byte(s) {
		if (c < 'A' || c > 'Z') && (c < 'a' || c > 'z') && c != '-' && c != '_' {
			return false
		}
	}
	return s != ""
}

// parseNumber parses an unsigned decimal number of at most the given number of digits, or "-" as 0.
// For other input it returns 0, false.
func parseNumber(s string, digits int) (int, bool) {
	if s == "-" {
		return 0, true
	}
	if len(s) > digits {
		return 0, false
	}
	n, err := strconv.ParseUint(s, 10, strconv.IntSize-1) // rejects a sign
	if err != nil {
		return 0, false
	}
	return int(n), true
}

// cutOptional is cutQuoted, but also accepts the bare "-" that Traefik writes for a missing header.
func cutOptional(s string) (value, rest string, ok bool) {
	if field, rest, _ := strings.Cut(s, " "); field == "-" {
		return "", rest, true
	}
	return cutQuoted(s)
}

// cutQuoted returns the unescaped value of the quoted field at the start of s, and the text after
// the following space. ok is false if the field is missing, is unterminated, or is followed by
// something other than a space.
func cutQuoted(s string) (value, rest string, ok bool) {
	if !strings.HasPrefix(s, `"`) {
		return "", "", false
	}
	for i := 1; i < len(s); i++ {
		switch s[i] {
		case '\\':
			i++
		case '"':
			value, rest = s[1:i], s[i+1:]
			if rest != "" && rest[0] != ' ' {
				return "", "", false
			}
			return fieldValue(value), strings.TrimPrefix(rest, " "), true
		}
	}
	return "", "", false
}
