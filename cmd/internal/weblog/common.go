package weblog

import (
	"errors"
	"strconv"
	"strings"
	"time"
)

// What is wrong with a line, in the order in which it is read.
var (
	errHost    = errors.New("no remote host at its start")
	errClient  = errors.New("which field before the [time] is the client's address can't be told")
	errSite    = errors.New("no site before the remote host")
	errNoSite  = errors.New("more than a remote host, ident and user before the [time]")
	errStamp   = errors.New("no [time] after host, ident and user")
	errRequest = errors.New(`no "request" in closed quotes after the time`)
	errStatus  = errors.New("status is not three digits")
	errBytes   = errors.New("size is not a whole number")
	errReferer = errors.New(`no "referer" in closed quotes after the size`)
	errAgent   = errors.New(`no "agent" in closed quotes after the referer`)
)

// newCommon returns the parser of the formats that began with NCSA's httpd:
//
//	host ident user [time] "request" status bytes
//	host ident user [time] "request" status bytes "referer" "agent" "forwarded for" anything
//
// One space stands between fields. Ident and user may be missing.
func newCommon() parser { return commonParser(false) }

// newSited returns the parser of the same with the site, mostly with its port, before the host.
func newSited() parser { return commonParser(true) }

func commonParser(sited bool) parser {
	var stamp string
	var at time.Time
	return func(line string, s *seen) error {
		head, now, rest, err := cutStamp(line)
		if err != nil {
			return err
		}
		if now != stamp { // many lines have the same
			t, err := parseTime(now)
			if err != nil {
				return err
			}
			stamp, at = strings.Clone(now), t
		}
		s.At = at
		if err := s.setHead(head, sited); err != nil {
			return err
		}
		return s.setAnswer(rest)
	}
}

// cutStamp splits a line around its [time]. A user's name may have spaces and brackets, so that the time is the first
// that looks like one.
func cutStamp(line string) (head, stamp, rest string, err error) {
	for from := 0; ; {
		i := strings.Index(line[from:], " [")
		if i < 0 {
			break
		}
		head, from = line[:from+i], from+i+2
		if stamp, rest, ok := strings.Cut(line[from:], "] "); ok && stamp != "" && stamp[0] >= '0' && stamp[0] <= '9' && !isAddress(stamp) {
			return head, stamp, rest, nil
		}
	}
	return "", "", "", errStamp
}

// setHead takes in what stands before the time.
func (s *seen) setHead(head string, sited bool) error {
	fields := strings.SplitN(head, " ", 5) // the last holds all that is left
	at := hostAt(fields)
	switch {
	case at < 0:
		return errClient
	case fields[at] == "":
		return errHost
	case sited && at == 0:
		return errSite
	case !sited && at > 0:
		return errNoSite
	}
	start := 0
	for _, f := range fields[:at] {
		start += len(f) + 1
	}
	host, rest, _ := strings.Cut(head[start:], " ")
	ident, user, _ := strings.Cut(rest, " ")
	user = strings.TrimPrefix(user, "["+host+"] - ") // as ingress-nginx wrote until 2019
	if user == `""` {                                // as Apache writes an empty name
		user = ""
	}
	s.peer, s.Ident, s.User = text(host), text(ident), text(user)
	if sited {
		s.setSite(fields[at-1], head[:start+len(host)])
	}
	return nil
}

// setSite takes in the field before the remote host. If that is an address, or the start of a list, it is a header's;
// list is all up to the host.
func (s *seen) setSite(site, list string) {
	switch {
	case strings.HasSuffix(site, ","):
		s.forwarded = list
	case isAddress(site):
		s.forwarded = site
	default:
		s.Host = text(site)
	}
}

// hostAt returns which of the fields before the time is the remote host, or -1. It is the first but for logs that begin
// with the site, or with what a collector has put there: then it is an address, or a name before the "-" for ident.
func hostAt(fields []string) int {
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

// setAnswer takes in what stands behind the time.
func (s *seen) setAnswer(rest string) error {
	request, rest, ok := quoted(rest)
	if !ok {
		return errRequest
	}
	s.setRequest(request)
	status, rest, _ := strings.Cut(rest, " ")
	if s.Status, ok = number(status, 3); !ok || status != "-" && len(status) != 3 {
		return errStatus
	}
	size, rest, _ := strings.Cut(rest, " ")
	n, ok := number(size, 18)
	if !ok {
		return errBytes
	}
	s.Bytes = int64(n)
	if strings.TrimSpace(rest) == "" { // the common format ends here
		return nil
	}
	if s.Referer, rest, ok = quoted(rest); !ok {
		return errReferer
	}
	if s.Agent, rest, ok = quoted(rest); !ok {
		return errAgent
	}
	if list, _, ok := quoted(rest); ok && isAddressList(list) { // as in the file that comes with nginx
		s.forwarded = list
	}
	return nil
}

// setRequest takes a request line to pieces: method, target, protocol. Anything may stand where the client should have
// put one; the pieces stay empty then.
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

// setTarget takes the target of a request to pieces. The Method is known.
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

// number reads a whole number of up to digits decimal digits, or "-" as 0. Anything else is 0 and not ok.
func number(s string, digits int) (int, bool) {
	if s == "-" {
		return 0, true
	}
	if len(s) > digits {
		return 0, false
	}
	n, err := strconv.ParseUint(s, 10, strconv.IntSize-1) // takes no sign
	if err != nil {
		return 0, false
	}
	return int(n), true
}

// quoted splits s into the text of the quotes that it starts with and what stands after them and a space. ok is false
// if it starts with none, or they don't close, or something else follows.
func quoted(s string) (value, rest string, ok bool) {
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
			return text(value), strings.TrimPrefix(rest, " "), true
		}
	}
	return "", "", false
}
