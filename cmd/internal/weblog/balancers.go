package weblog

import (
	"errors"
	"slices"
	"strings"
)

var (
	errALB       = errors.New("line does not start with type, time, balancer and client:port")
	errHAProxy   = errors.New("line does not start with client:port and [time]")
	errEnvoy     = errors.New("line does not start with [time]")
	errTruncated = errors.New("line is truncated")
)

// albTypes are the request types that start a line of an Application Load Balancer's log.
var albTypes = []string{"http", "https", "h2", "grpcs", "ws", "wss"}

// newALB returns a parser for the logs of AWS Application Load Balancers:
//
//	type time balancer client:port target:port 3 durations status status received sent "request" "agent" anything
func newALB() parser {
	return func(line string, s *record) error {
		kind, rest, _ := strings.Cut(line, " ")
		if !slices.Contains(albTypes, kind) {
			return errALB
		}
		return s.parseELB(rest)
	}
}

// newELB returns a parser for AWS Classic Load Balancers, whose format is that of newALB without
// the type.
func newELB() parser {
	return func(line string, s *record) error { return s.parseELB(line) }
}

// parseELB parses a line of an AWS load balancer, starting at the time.
func (s *record) parseELB(line string) (err error) {
	fields := strings.SplitN(line, " ", 12)
	if len(fields) < 3 || !strings.Contains(fields[2], ":") {
		return errALB
	}
	if s.At, err = parseTime(fields[0]); err != nil {
		return err
	}
	s.peer = fields[2][:strings.LastIndexByte(fields[2], ':')] // an IPv6 address has no brackets
	if len(fields) < 12 {
		return errTruncated
	}
	var ok bool
	if s.Status, ok = parseNumber(fields[7], 3); !ok {
		return errStatus
	}
	size, ok := parseNumber(fields[10], 18)
	if !ok {
		return errBytes
	}
	s.Bytes = int64(size)
	request, rest, ok := cutQuoted(fields[11])
	if !ok {
		return errRequest
	}
	s.setRequest(request)
	s.Agent, _, _ = cutQuoted(rest) // absent in the oldest version of the format
	return nil
}

// newHAProxy returns a parser for HAProxy's httplog and httpslog formats:
//
//	client:port [time] frontend backend/server durations status bytes 2 cookies state connections
//	queues {headers} "request"
//
// The time has no zone and is read as UTC. A long request may be missing its closing quote.
func newHAProxy() parser {
	return func(line string, s *record) (err error) {
		client, rest, ok := strings.Cut(line, " [")
		stamp, rest, closed := strings.Cut(rest, "] ")
		if !ok || !closed || strings.ContainsAny(client, ` "`) || !strings.Contains(client, ":") {
			return errHAProxy
		}
		if s.At, err = parseTime(stamp); err != nil {
			return err
		}
		s.peer = client[:strings.LastIndexByte(client, ':')]
		fields := strings.SplitN(rest, " ", 6)
		if len(fields) < 6 || !strings.Contains(fields[1], "/") || !strings.Contains(fields[2], "/") {
			return errTruncated
		}
		if s.Status, ok = parseNumber(strings.Replace(fields[3], "-1", "-", 1), 3); !ok { // -1 means no response
			return errStatus
		}
		size, ok := parseNumber(strings.TrimPrefix(fields[4], "+"), 18)
		if !ok {
			return errBytes
		}
		s.Bytes = int64(size)
		_, request, ok := strings.Cut(fields[5], ` "`)
		if !ok {
			return errRequest
		}
		request, _, _ = strings.Cut(request, `"`)
		s.setRequest(request)
		return nil
	}
}

// newEnvoy returns a parser for Envoy's default format and for Istio's, which has more fields:
//
//	[time] "request" status flags 4 numbers "forwarded for" "agent" "id" "authority" "upstream"
//	[time] "request" status flags details details "failure" 4 numbers … "upstream" cluster 2 addresses client name route
func newEnvoy() parser {
	return func(line string, s *record) (err error) {
		stamp, rest, ok := strings.Cut(line, "] ")
		if !ok || !strings.HasPrefix(stamp, "[") {
			return errEnvoy
		}
		if s.At, err = parseTime(stamp[1:]); err != nil {
			return err
		}
		request, rest, ok := cutQuoted(rest)
		if !ok {
			return errRequest
		}
		s.setRequest(request)
		status, rest, _ := strings.Cut(rest, " ")
		if s.Status, ok = parseNumber(status, 3); !ok {
			return errStatus
		}
		numbers, rest, ok := cutHeaders(rest)
		if !ok {
			return errTruncated
		}
		size, _ := parseNumber(numbers[1], 18)
		s.Bytes = int64(size)
		s.forwarded, rest, _ = cutQuoted(rest)
		s.Agent, rest, _ = cutQuoted(rest)
		_, rest, _ = cutQuoted(rest)
		if authority, _, ok := cutQuoted(rest); ok {
			s.Host = authority
		}
		if last := strings.Fields(rest[strings.LastIndexByte(rest, '"')+1:]); len(last) == 6 {
			s.peer = fieldValue(last[3])
		}
		return nil
	}
}

// cutHeaders returns the four numbers that precede the quoted headers in Envoy's format, and the
// text from the headers on. Other quoted fields may come before the numbers.
func cutHeaders(rest string) (numbers []string, headers string, ok bool) {
	for {
		before, _, ok := strings.Cut(rest, `"`)
		if !ok {
			return nil, "", false
		}
		rest = rest[len(before):]
		if fields := strings.Fields(before); len(fields) >= 4 {
			return fields[len(fields)-4:], rest, true
		}
		if _, rest, ok = cutQuoted(rest); !ok {
			return nil, "", false
		}
	}
}
