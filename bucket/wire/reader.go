package wire

import (
	"encoding/binary"
	"fmt"
	"math"
	"time"
)

// A Reader decodes a message sequentially. Errors are sticky: after the first, no input remains and
// every read returns zero. So a decoder can read all fields and check for an error once. No input
// causes a panic.
type Reader struct {
	b         []byte
	at        int // offset in b; cheaper to advance than reslicing b
	err       error
	malformed error
}

// New returns a Reader of b whose errors wrap malformed.
func New(b []byte, malformed error) Reader { return Reader{b: b, malformed: malformed} }

// Fail records an error, formatted as by fmt.Errorf, unless the Reader has already failed.
func (r *Reader) Fail(format string, args ...any) {
	if r.err == nil {
		r.err = fmt.Errorf("%w: %w", r.malformed, fmt.Errorf(format, args...))
		r.at = len(r.b)
	}
}

// Err returns the first error.
func (r *Reader) Err() error { return r.err }

// End is like Err, but also treats unread input as an error.
func (r *Reader) End() error {
	if n := r.Left(); n != 0 {
		r.Fail("%d trailing bytes", n)
	}
	return r.err
}

// Left returns the number of unread bytes.
func (r *Reader) Left() int { return len(r.b) - r.at }

// Rest returns the unread bytes without consuming them. If another decoder consumes some, call
// Resume.
func (r *Reader) Rest() []byte { return r.b[r.at:] }

// Resume continues where another decoder stopped. rest must be a suffix of what Rest returned.
func (r *Reader) Resume(rest []byte) { r.at = len(r.b) - len(rest) }

// Byte reads a byte.
func (r *Reader) Byte() byte {
	if r.at >= len(r.b) {
		r.short()
		return 0
	}
	v := r.b[r.at]
	r.at++
	return v
}

func (r *Reader) short() { r.Fail("unexpected end of input") }

// Uint64 reads a big-endian word.
func (r *Reader) Uint64() uint64 {
	if r.Left() < 8 {
		r.short()
		return 0
	}
	v := binary.BigEndian.Uint64(r.b[r.at:])
	r.at += 8
	return v
}

// Uvarint reads an unsigned varint.
func (r *Reader) Uvarint() uint64 {
	if r.at < len(r.b) && r.b[r.at] < 0x80 { // most numbers take a byte
		r.at++
		return uint64(r.b[r.at-1])
	}
	v, n := binary.Uvarint(r.b[r.at:])
	r.skipVarint(n)
	return v
}

// Varint reads a signed varint.
func (r *Reader) Varint() int64 {
	v, n := binary.Varint(r.b[r.at:])
	r.skipVarint(n)
	return v
}

// skipVarint advances past a varint for which encoding/binary returned the length n.
func (r *Reader) skipVarint(n int) {
	if n <= 0 {
		r.Fail("truncated or overlong varint")
		return
	}
	r.at += n
}

// UpTo reads an unsigned varint, and fails if it exceeds limit.
func (r *Reader) UpTo(limit int64) int64 {
	v := r.Uvarint()
	if v > uint64(limit) {
		r.Fail("value %d exceeds the maximum of %d", v, limit)
		return 0
	}
	return int64(v)
}

// Int63 reads an unsigned varint that fits into an int64.
func (r *Reader) Int63() int64 { return r.UpTo(math.MaxInt64) }

// Duration reads a non-negative duration in nanoseconds.
func (r *Reader) Duration() time.Duration { return time.Duration(r.Int63()) }

// Before reads a duration and returns the instant that long before now, saturating on overflow.
func (r *Reader) Before(now int64) int64 {
	if at := now - r.Int63(); at <= now {
		return at
	}
	return math.MinInt64
}

// After reads a duration and returns the instant that long after now, saturating on overflow.
func (r *Reader) After(now int64) int64 {
	if at := now + r.Int63(); at >= now {
		return at
	}
	return math.MaxInt64
}

// Count reads the length of a list. It fails if that exceeds limit, or if the remaining input
// cannot hold that many elements of minSize bytes. So the input size bounds what a decoder allocates.
func (r *Reader) Count(limit, minSize int) int {
	n := r.Uvarint()
	if limit = min(limit, r.Left()/minSize); n > uint64(limit) {
		r.Fail("%d entries in %d bytes, want at most %d", n, r.Left(), limit)
		return 0
	}
	return int(n)
}

// Bytes reads n bytes, and fails if fewer remain. The result aliases the message.
func (r *Reader) Bytes(n int) []byte {
	if n > r.Left() {
		r.short()
		return nil
	}
	r.at += n
	return r.b[r.at-n : r.at : r.at]
}

// Field reads a length-prefixed field of at most maxLen bytes. The result aliases the message.
func (r *Reader) Field(maxLen int) []byte {
	n := r.Uvarint()
	if n > uint64(min(maxLen, r.Left())) {
		r.Fail("field of %d bytes, want at most %d", n, min(maxLen, r.Left()))
		return nil
	}
	return r.Bytes(int(n))
}
