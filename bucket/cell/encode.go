package cell

import (
	"encoding/binary"
	"errors"
	"math"

	"github.com/drossel-dev/drossel/bucket/wire"
)

// ErrBytes is wrapped by the errors of ReadOps and ReadOutcomes.
var ErrBytes = errors.New("malformed counter operation")

// MaxBytes bounds the encoded size of MaxOps operations, or of their outcomes.
const MaxBytes = MaxOps * 48

// Append appends the wire encoding of the operation.
func (o *Op) Append(b []byte) []byte {
	b = binary.AppendUvarint(append(b, byte(o.Verb)), uint64(o.Flags))
	b = binary.AppendVarint(b, o.Amount)
	for _, n := range [...]int64{o.Limit, o.Rate, int64(o.Life), int64(o.Span)} {
		b = binary.AppendUvarint(b, uint64(n))
	}
	return b
}

// ReadOps decodes up to MaxOps operations from b, and appends them to ops. If there is no error,
// all are valid. The error wraps ErrBytes.
func ReadOps(ops []Op, b []byte) ([]Op, error) {
	r := wire.New(b, ErrBytes)
	for n := 0; n < MaxOps && r.Left() > 0 && r.Err() == nil; n++ {
		o := Op{Verb(r.Byte()), Flags(r.UpTo(math.MaxUint16)), r.Varint(), r.Int63(), r.Int63(), r.Duration(), r.Duration()}
		if !o.Valid() {
			r.Fail("argument out of range")
		}
		ops = append(ops, o)
	}
	return ops, r.End()
}

// The first byte of an encoded outcome has the Fault in its two low bits, and these flags.
const (
	began byte = 4 << iota
	denied
	firstExists // the next bit is the same for the second counter
)

// Append appends the wire encoding of the outcome.
func (out *Outcome) Append(b []byte) []byte {
	head := len(b)
	b = binary.AppendVarint(append(b, byte(out.Fault)), out.Taken)
	if out.Began {
		b[head] |= began
	}
	if out.Denied {
		b[head] |= denied
	}
	for i, c := range out.Cells {
		if c.Exists {
			b[head] |= firstExists << i
			b = binary.AppendUvarint(binary.AppendVarint(b, c.Value), uint64(c.Life))
		}
	}
	return b
}

// ReadOutcomes decodes exactly len(outcomes) outcomes from b. The error wraps ErrBytes.
func ReadOutcomes(outcomes []Outcome, b []byte) error {
	r := wire.New(b, ErrBytes)
	for n := range outcomes {
		head := r.Byte()
		out := Outcome{Fault: Fault(head % began), Began: head&began != 0, Denied: head&denied != 0, Taken: r.Varint()}
		for i := range out.Cells {
			if head&(firstExists<<i) != 0 {
				out.Cells[i] = Cell{true, r.Varint(), r.Duration()}
			}
		}
		outcomes[n] = out
	}
	return r.End()
}
