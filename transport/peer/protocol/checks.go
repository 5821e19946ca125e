package protocol

import (
	"encoding/binary"
	"time"

	"github.com/drossel-dev/drossel/bucket"
	"github.com/drossel-dev/drossel/bucket/booking"
	"github.com/drossel-dev/drossel/bucket/cell"
	"github.com/drossel-dev/drossel/bucket/lease"
)

// A Check asks the owner of a bucket group for tokens.
type Check struct {
	// Number identifies the check on its stream. The sender chooses it and the answer echoes it.
	Number uint64
	ID     bucket.ID
	// Limits is the Ref of a LimitsBody sent in this frame or earlier on the stream.
	Limits uint32
	// Name, if non-zero, is a hash of the name and the period of an inline limit.
	Name uint32
	// Cost is the cost for every limit, or the largest of Costs. It is 0 to bucket.MaxTokens.
	Cost int64
	// Costs holds one cost per limit, each 0 to bucket.MaxTokens. It is nil if all costs are equal.
	Costs []int64
	// Hold, if non-zero, asks the owner to hold the cost for a multi-key check instead of charging
	// it. The hold lasts for Life, which is at most an hour.
	Hold lease.HoldID
	Life time.Duration
	// Within is the sender's timeout, measured from when it sent the frame.
	Within time.Duration
	// Look requests a decision without consuming tokens.
	Look bool
	// Refund returns the cost to the bucket instead of consuming it. Ago is the time since the cost
	// was consumed, rounded up to microseconds. Zero means just now.
	Refund bool
	Ago    time.Duration
	// Once, if non-zero, is an idempotency key for a Refund.
	Once uint64
	// Booking, if non-nil, turns the check into an operation on a reservation, which uses Cost and
	// Costs.
	Booking *booking.Request
	// Cells, if non-empty, turns the check into a list of encoded counter operations (see package
	// cell).
	Cells string
	// Hop is the number of nodes that have relayed the check. It is capped at MaxHop when encoded.
	Hop uint8
	// Leases reports that the sender accepts leases and deny leases for the group. A look cannot set it.
	Leases bool
	// ReadOnly keeps a look from applying its limits to the key. It shares its bit with Leases.
	ReadOnly bool
	// Conditional asks the owner to decline the check if its key has a queue or a ban. It requires
	// frame version 20.
	Conditional bool
	// Demand is the sender's request rate for the group. It is rounded to thousandths and capped at
	// 1e12. It is omitted if it is zero or the check is a Refund.
	Demand lease.Demand
}

// ChecksFrame is a batch of checks. Decoding reuses its slices, so one value can serve a whole
// stream.
type ChecksFrame struct {
	// Epoch is the sender's ring epoch.
	Epoch  uint64
	Limits []LimitsBody
	Checks []Check
}

// MaxHop is the largest Hop that a check can have.
const MaxHop = 3

// The bits of a check's flags byte. The hop count takes two of them.
const (
	flagLook   byte = 1 << 0
	hopShift        = 1
	flagLeases byte = 1 << 3
	flagDemand byte = 1 << 4
	flagCosts  byte = 1 << 5
	flagHold   byte = 1 << 6
	flagRefund byte = 1 << 7
)

// refConditional marks a Conditional check in its reference to the limits, because the flags byte is full.
const refConditional uint32 = 1 << 31

// counterOpsMarker replaces the first byte of a reservation request if counter operations follow
// instead. No reservation request starts with this byte, because its verb is never 0.
const counterOpsMarker byte = 0

// AppendChecks appends the encoding of f to b.
func AppendChecks(b []byte, f *ChecksFrame) []byte {
	b = append(b, byte(typeChecks))
	b = binary.BigEndian.AppendUint64(b, f.Epoch)
	b = appendLimits(b, f.Limits)
	for i := range f.Checks {
		c := &f.Checks[i]
		demand := toWireDemand(c.Demand)
		if c.Refund {
			demand = ageAsDemand(c.Ago)
			demand.checks = c.Once
		}
		flags := min(c.Hop, MaxHop) << hopShift
		if c.Look {
			flags |= flagLook
		}
		if c.Refund {
			flags |= flagRefund
		}
		if c.Leases || c.ReadOnly {
			flags |= flagLeases
		}
		if demand != (wireDemand{}) {
			flags |= flagDemand
		}
		if c.Booking != nil || c.Cells != "" {
			flags |= flagBooking
		}
		if c.Costs != nil {
			flags |= flagCosts
		}
		if c.Hold != (lease.HoldID{}) {
			flags |= flagHold
		}
		ref := c.Limits
		if c.Conditional {
			ref |= refConditional
		}
		b = append(b, flags)
		b = appendID(b, c.ID)
		b = binary.AppendUvarint(b, c.Number)
		b = binary.AppendUvarint(b, uint64(c.Name)<<32|uint64(ref))
		b = binary.AppendUvarint(b, uint64(c.Cost))
		b = binary.AppendUvarint(b, uint64(c.Within.Microseconds()))
		if flags&flagDemand != 0 {
			b = appendDemand(b, demand)
		}
		if flags&flagCosts != 0 {
			b = appendCosts(b, c.Costs)
		}
		if flags&flagHold != 0 {
			b = binary.AppendUvarint(appendHoldID(b, c.Hold), uint64(c.Life))
		}
		if c.Booking != nil {
			b = appendBooking(b, c.Booking)
		} else if c.Cells != "" {
			b = appendBytes(append(b, counterOpsMarker), c.Cells)
		}
	}
	return b
}

// DecodeChecks decodes a checks frame into f. Any error wraps ErrFrame and leaves f invalid.
func DecodeChecks(frame []byte, f *ChecksFrame) error {
	r := newReader(frame, typeChecks)
	f.Epoch = r.Uint64()
	f.Limits, f.Checks = r.limits(f.Limits[:0]), f.Checks[:0]
	for r.Left() > 0 {
		flags := r.Byte()
		c := Check{
			Look:   flags&flagLook != 0,
			Refund: flags&flagRefund != 0,
			Hop:    flags >> hopShift & MaxHop,
			Leases: flags&flagLeases != 0,
			ID:     r.id(),
			Number: r.Uvarint(),
		}
		c.Limits, c.Name, c.Conditional = r.checkRef()
		c.Cost = r.UpTo(bucket.MaxTokens)
		c.Within = min(time.Duration(min(r.Uvarint(), maxTimeoutMicros))*time.Microsecond, time.Hour)
		switch {
		case flags&flagDemand == 0:
		case c.Refund && !c.Look:
			c.Ago, c.Once = r.refundAge(), r.Uvarint()
		default:
			c.Demand = r.demand()
		}
		if flags&flagCosts != 0 {
			c.Costs = r.costs()
		}
		if flags&flagHold != 0 {
			if c.Hold, c.Life = r.holdID(), r.leaseDuration(); c.Hold == (lease.HoldID{}) {
				r.Fail("hold has no ID")
			}
		}
		if flags&flagBooking == flagBooking {
			c.Look = false
			c.Refund = false
			c.Ago = 0
			if head := r.Byte(); head != counterOpsMarker {
				c.Booking = r.booking(head)
			} else if c.Cells = string(r.Field(cell.MaxBytes)); c.Cells == "" {
				r.Fail("empty list of counter operations")
			}
		}
		if c.Look {
			c.ReadOnly, c.Leases = c.Leases, false
		}
		f.Checks = append(f.Checks, c)
	}
	return r.End()
}

// ageAsDemand encodes the age of a refund in the demand field, which refunds do not need otherwise.
func ageAsDemand(ago time.Duration) (d wireDemand) {
	if ago > 0 {
		d.tokens = min(uint64(ago-1)/uint64(time.Microsecond)+1, uint64(maxRefundAge/time.Microsecond))
	}
	return d
}

func (r *reader) refundAge() time.Duration {
	return time.Duration(r.UpTo(int64(maxRefundAge/time.Microsecond))) * time.Microsecond
}

// maxRefundAge is longer than any window.
const maxRefundAge = 400 * 24 * time.Hour

func appendCosts(b []byte, costs []int64) []byte {
	b = append(b, byte(len(costs)))
	for _, cost := range costs {
		b = binary.AppendUvarint(b, uint64(cost))
	}
	return b
}

// costs reads one cost for each limit of a group.
func (r *reader) costs() []int64 {
	n := int(r.Byte())
	if n < 1 || n > maxGroupLimits {
		r.Fail("invalid number of costs: %d", n)
		return nil
	}
	costs := make([]int64, n)
	for i := range costs {
		costs[i] = r.UpTo(bucket.MaxTokens)
	}
	return costs
}

const maxTimeoutMicros = uint64(time.Hour / time.Microsecond)
