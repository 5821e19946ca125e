package protocol

import (
	"encoding/binary"
	"errors"

	"github.com/drossel-dev/drossel/bucket"
	"github.com/drossel-dev/drossel/bucket/wire"
)

// ErrFrame is wrapped when a frame is truncated or does not follow this protocol. The stream must
// then be closed.
var ErrFrame = errors.New("malformed frame")

// frameType is the first byte of every frame.
type frameType byte

const (
	typeHello         frameType = 1
	typeRefusal       frameType = 2
	typeProof         frameType = 3
	typeChecks        frameType = 4
	typeAnswers       frameType = 5
	typeCall          frameType = 6
	typeReply         frameType = 7
	typeLeases        frameType = 8
	typeGrants        frameType = 9
	typeOwnership     frameType = 10
	typeHolds         frameType = 11
	typeQueueRequests frameType = 12
	typeTurns         frameType = 13
	typeBundle        frameType = 14
)

// reader decodes the fields of a frame.
type reader struct{ wire.Reader }

// newReader returns a reader positioned after the type byte. The reader fails if the type is not
// want.
func newReader(frame []byte, want frameType) reader {
	r := reader{wire.New(frame, ErrFrame)}
	if len(frame) == 0 {
		r.Fail("empty")
	} else if got := frameType(r.Byte()); got != want {
		r.Fail("got frame type %d, want %d", got, want)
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
