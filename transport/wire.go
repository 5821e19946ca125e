package transport

import (
	"encoding/binary"
	"errors"

	"github.com/drossel-dev/drossel/bucket"
	"github.com/drossel-dev/drossel/bucket/wire"
)

// ErrFrame is wrapped when a frame cannot be decoded: it was cut, or its sender does not speak this protocol. The
// stream is of no further use.
var ErrFrame = errors.New("malformed frame")

// frameType is the first byte of every frame.
type frameType byte

const (
	typeHello   frameType = 1
	typeRefusal frameType = 2
	typeProof   frameType = 3
	typeChecks  frameType = 4
	typeAnswers frameType = 5
	typeCall    frameType = 6
	typeReply   frameType = 7
	typeLeases  frameType = 8
	typeGrants  frameType = 9
	typeWord    frameType = 10
	typeHolds   frameType = 11
	typeTickets frameType = 12
	typeTurns   frameType = 13
)

// reader reads a frame.
type reader struct{ wire.Reader }

func open(frame []byte, want frameType) reader {
	r := reader{wire.New(frame, ErrFrame)}
	if len(frame) == 0 {
		r.Fail("empty")
	} else if got := frameType(r.Byte()); got != want {
		r.Fail("type %d where %d was due", got, want)
	}
	return r
}

func (r *reader) id() bucket.ID { return bucket.ID{Hi: r.Uint64(), Lo: r.Uint64()} }

func appendID(b []byte, id bucket.ID) []byte {
	return binary.BigEndian.AppendUint64(binary.BigEndian.AppendUint64(b, id.Hi), id.Lo)
}

func appendBytes[T ~string | ~[]byte](b []byte, v T) []byte {
	b = binary.AppendUvarint(b, uint64(len(v)))
	return append(b, v...)
}
