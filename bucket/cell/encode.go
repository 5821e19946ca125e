package cell

import (
	"encoding/binary"
	"errors"
	"math"

	"github.com/drossel-dev/drossel/bucket/wire"
)

// ErrBytes is wrapped if bytes are no operation, or no outcome.
var ErrBytes = errors.New("malformed operation on a cell")

// MaxBytes bounds MaxOps operations as bytes, and their outcomes.
const MaxBytes = MaxOps * 48

// Append appends the operation as it travels between nodes.
func (o *Op) Append(b []byte) []byte {
	b = binary.AppendUvarint(append(b, byte(o.Verb)), uint64(o.Flags))
	b = binary.AppendVarint(b, o.Amount)
	for _, n := range [...]int64{o.Limit, o.Rate, int64(o.Life), int64(o.Span)} {
		b = binary.AppendUvarint(b, uint64(n))
	}
	return b
}

// ReadOps appends the operations that Append has written to ops. All are valid, and they are at most MaxOps. The error wraps ErrBytes.
func ReadOps(ops []Op, b []byte) ([]Op, error) {
	r := wire.New(b, ErrBytes)
	for n := 0; n < MaxOps && r.Left() > 0 && r.Err() == nil; n++ {
		o := Op{Verb(r.Byte()), Flags(r.UpTo(math.MaxUint16)), r.Varint(), r.Int63(), r.Int63(), r.Duration(), r.Duration()}
		if !o.Valid() {
			r.Fail("its numbers are out of range")
		}
		ops = append(ops, o)
	}
	return ops, r.End()
}

// An outcome begins with a byte that has its fault in two bits, and then these.
const (
	began byte = 4 << iota
	denied
	firstExists // and the next bit for the second cell
)

// Append appends the outcome as it travels between nodes.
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

// ReadOutcomes fills outcomes with those that Append has written, which must be as many. The error wraps ErrBytes.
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
