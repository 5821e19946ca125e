package llm

import "bytes"

// An sseParser parses server-sent events, as defined by the WHATWG HTML standard: a line ends in
// LF, CR LF or CR, and an empty line ends an event. Data is scanned as it arrives, so the last
// event counts even without its empty line.
type sseParser struct {
	resp *responseState
	json scanner

	state sseState
	name  [8]byte // the start of the line's field name, and then of an event type
	n     int
	wasCR bool // the last byte was CR, so a following LF is part of the same line ending
}

// sseState is the position within a line.
type sseState uint8

const (
	atLineStart sseState = iota
	inFieldName
	inData
	inEventType
	inIgnored // comments, and fields such as id and retry
)

func (e *sseParser) write(p []byte) {
	for len(p) > 0 {
		if e.wasCR && p[0] == '\n' {
			p = p[1:]
		}
		e.wasCR = false
		end := lineEnd(p)
		if end < 0 {
			e.read(p)
			return
		}
		e.read(p[:end])
		e.endLine()
		e.wasCR = p[end] == '\r'
		p = p[end+1:]
	}
}

// lineEnd returns the index of the first CR or LF, or -1. It is several times faster than bytes.IndexAny.
func lineEnd(p []byte) int {
	lf := bytes.IndexByte(p, '\n')
	if lf >= 0 {
		p = p[:lf]
	}
	if cr := bytes.IndexByte(p, '\r'); cr >= 0 {
		return cr
	}
	return lf
}

// read consumes a fragment of a line.
func (e *sseParser) read(p []byte) {
	if len(p) == 0 {
		return
	}
	if e.state == atLineStart {
		e.state, e.n = inFieldName, 0
	}
	if e.state == inFieldName {
		colon := bytes.IndexByte(p, ':')
		if colon < 0 {
			e.n += copy(e.name[e.n:], p)
			return
		}
		e.n += copy(e.name[e.n:], p[:colon])
		e.state, p = sseStateFor(string(e.name[:e.n])), p[colon+1:]
		e.n = 0
	}
	switch e.state {
	case inData:
		e.json.write(p) // the scanner ignores the space after the colon
	case inEventType:
		e.n += copy(e.name[e.n:], bytes.TrimLeft(p, " "))
	}
}

func sseStateFor(field string) sseState {
	switch field {
	case "data":
		return inData
	case "event":
		return inEventType
	}
	return inIgnored
}

var newline = []byte{'\n'}

func (e *sseParser) endLine() {
	switch e.state {
	case atLineStart: // an empty line
		e.json.reset() // the JSON may have been truncated
		e.resp.endEvent()
	case inData:
		e.json.write(newline)
	case inEventType:
		e.resp.failed = e.resp.failed || string(e.name[:e.n]) == "error"
	}
	e.state = atLineStart
}
