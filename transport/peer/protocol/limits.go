package protocol

import (
	"encoding/binary"

	"github.com/drossel-dev/drossel/bucket"
)

// A LimitsBody defines a limit group on a stream. It is sent once, and later checks and lease
// requests refer to it by Ref.
type LimitsBody struct {
	// Version is the latest policy version that contains these limits, or 0 if there is none.
	Version uint64
	// Entry identifies the override that these limits come from (see table.NameOf). It is 0 for the
	// limits of a policy.
	Entry uint64
	// Ref is a small number below MaxLimitsRefs, chosen by the sender. Reusing a Ref replaces its
	// group.
	Ref    uint32
	Limits []bucket.Limit // 1 to 16
	// Skips includes Limit.Skipped in the encoding.
	Skips bool
}

// MaxLimitsRefs is the maximum number of limit groups defined on a stream at one time.
const MaxLimitsRefs = 1 << 16

// flagOverride is set in a group's count byte if LimitsBody.Entry follows.
const flagOverride = 0x80

// flagSkipMask is set in a group's count byte if a bit mask of skipped limits follows the limits.
const flagSkipMask = 0x40

// maxGroupLimits is the maximum number of limits in a group. It matches the limit in node/internal/table.
const maxGroupLimits = 16

func appendLimits(b []byte, bodies []LimitsBody) []byte {
	b = binary.AppendUvarint(b, uint64(len(bodies)))
	for i := range bodies {
		body := &bodies[i]
		b = binary.AppendUvarint(b, uint64(body.Ref))
		b = binary.AppendUvarint(b, body.Version)
		count, skipped := byte(len(body.Limits)), uint64(0)
		if body.Skips {
			count |= flagSkipMask
		}
		if body.Entry == 0 {
			b = append(b, count)
		} else {
			b = binary.BigEndian.AppendUint64(append(b, count|flagOverride), body.Entry)
		}
		for j, l := range body.Limits {
			b = l.Append(b)
			if l.Skipped {
				skipped |= 1 << j
			}
		}
		if body.Skips {
			b = binary.AppendUvarint(b, skipped)
		}
	}
	return b
}

// limits reads limit groups and appends them to bodies. Each Limits slice is newly allocated,
// because the receiver retains it.
func (r *reader) limits(bodies []LimitsBody) []LimitsBody {
	for n := r.Uvarint(); n > 0 && r.Err() == nil; n-- {
		body := LimitsBody{Ref: r.ref(), Version: r.Uvarint()}
		k := int(r.Byte())
		body.Skips, k = k&flagSkipMask != 0, k&^flagSkipMask
		if k&flagOverride != 0 {
			k &^= flagOverride
			if body.Entry = r.Uint64(); body.Entry == 0 {
				r.Fail("limit group %d has a zero override ID", body.Ref)
			}
		}
		if k < 1 || k > maxGroupLimits {
			r.Fail("limit group %d has an invalid size: %d", body.Ref, k)
			break
		}
		for range k {
			l, rest, err := bucket.ReadLimit(r.Rest())
			if err != nil {
				r.Fail("%w", err)
				break
			}
			r.Resume(rest)
			body.Limits = append(body.Limits, l)
		}
		if body.Skips {
			skipped := r.UpTo(1<<k - 1)
			for j := range body.Limits {
				body.Limits[j].Skipped = skipped>>j&1 != 0
			}
		}
		bodies = append(bodies, body)
	}
	return bodies
}

// ref reads the Ref of a limit group.
func (r *reader) ref() uint32 { return uint32(r.UpTo(MaxLimitsRefs - 1)) }

// checkRef reads the reference of a check, which also has its Name and Conditional.
func (r *reader) checkRef() (ref, name uint32, conditional bool) {
	v := r.Uvarint()
	if ref = uint32(v) &^ refConditional; ref >= MaxLimitsRefs {
		r.Fail("limits %d, want less than %d", ref, MaxLimitsRefs)
		return 0, 0, false
	}
	return ref, uint32(v >> 32), uint32(v)&refConditional != 0
}
