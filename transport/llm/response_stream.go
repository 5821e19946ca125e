package llm

import (
	"bytes"
	"encoding/base64"
	"encoding/binary"
	"hash/crc32"
)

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

// A frameParser parses Bedrock's binary stream, application/vnd.amazon.eventstream. A frame
// consists of a prelude (total length, header length and their checksum), headers, a JSON payload
// and a checksum. With converse the payload is the event. With invoke it is the model's native
// event, wrapped as {"bytes": "BASE64"}.
type frameParser struct {
	resp    *responseState
	json    scanner
	wrapped base64Reader

	state   frameState
	left    int // bytes left in the current section
	payload int // size of this frame's payload
	buf     []byte
}

// frameState is the section of a frame that is being read.
type frameState uint8

const (
	inPrelude frameState = iota
	inHeaders
	inPayload
	inChecksum
	corrupt // the stream is corrupt, and the rest is ignored
)

const (
	preludeBytes  = 12
	checksumBytes = 4
	maxHeaders    = 1024 // header bytes that are examined
)

func newFrameParser(resp *responseState) *frameParser {
	f := &frameParser{resp: resp, left: preludeBytes}
	f.json.handler, f.wrapped.json.handler = resp, resp
	resp.invokeSink = f.wrapped.write
	return f
}

func (f *frameParser) write(p []byte) {
	for len(p) > 0 && f.state != corrupt {
		n := min(f.left, len(p))
		switch f.state {
		case inPrelude, inHeaders:
			f.buf = append(f.buf, p[:min(n, maxHeaders-len(f.buf))]...)
		case inPayload:
			f.json.write(p[:n])
		}
		p = p[n:]
		for f.left -= n; f.left == 0 && f.state != corrupt; { // a section may be empty
			f.endSection()
		}
	}
}

func (f *frameParser) endSection() {
	switch f.state {
	case inPrelude:
		f.endPrelude()
	case inHeaders:
		f.endHeaders()
		f.state, f.left = inPayload, f.payload
	case inPayload:
		f.json.reset()
		f.wrapped.reset()
		f.resp.endEvent()
		f.state, f.left = inChecksum, checksumBytes
	case inChecksum:
		f.state, f.left = inPrelude, preludeBytes
	}
	f.buf = f.buf[:0]
}

func (f *frameParser) endPrelude() {
	all, head := binary.BigEndian.Uint32(f.buf), binary.BigEndian.Uint32(f.buf[4:])
	rest := int64(all) - preludeBytes - int64(head) - checksumBytes
	if rest < 0 || crc32.ChecksumIEEE(f.buf[:8]) != binary.BigEndian.Uint32(f.buf[8:]) {
		f.state = corrupt
		return
	}
	f.state = inHeaders
	f.left = int(head)
	f.payload = int(rest)
}

func (f *frameParser) endHeaders() {
	if bytes.Contains(f.buf, []byte(":exception-type")) || bytes.Contains(f.buf, []byte(":error-code")) {
		f.resp.failed = true
	}
	if !bytes.Contains(f.buf, []byte("chunk")) { // invoke's events have the type "chunk"
		f.resp.defaultForm(BedrockConverse)
	}
}

// A base64Reader decodes base64 incrementally and scans the result as JSON.
type base64Reader struct {
	json    scanner
	quantum [4]byte
	n       int
}

func (b *base64Reader) reset() {
	b.json.reset()
	b.n = 0
}

func (b *base64Reader) write(p []byte) {
	var decoded [3]byte
	for _, c := range p {
		if c == '\\' { // an escaped slash follows
			continue
		}
		b.quantum[b.n] = c
		b.n++
		if b.n < len(b.quantum) {
			continue
		}
		b.n = 0
		n, _ := base64.StdEncoding.Decode(decoded[:], b.quantum[:]) // invalid input yields no bytes
		b.json.write(decoded[:n])
	}
}

// A padding tells whether a response has more than the white space and the comments of server-sent events
// with which providers keep a connection alive. The zero value describes an empty response.
type padding struct{ inComment, hasEnded bool }

func (p *padding) feed(chunk []byte) {
	for i := 0; i < len(chunk) && !p.hasEnded; i++ {
		switch chunk[i] {
		case '\r', '\n':
			p.inComment = false
		case ':':
			p.inComment = true
		case ' ', '\t':
		default:
			p.hasEnded = !p.inComment
		}
	}
}
