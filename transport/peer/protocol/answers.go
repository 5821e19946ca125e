package protocol

import (
	"encoding/binary"
	"time"

	"github.com/drossel-dev/drossel/bucket"
	"github.com/drossel-dev/drossel/bucket/booking"
	"github.com/drossel-dev/drossel/bucket/cell"
	"github.com/drossel-dev/drossel/bucket/lease"
)

// Status is the outcome of a Check.
type Status uint8

const (
	// Decided means that the answer carries the owner's decision.
	Decided Status = iota
	// NotOwner means that the receiver neither owns the key nor relays the check. Answer.By may
	// name the owner.
	NotOwner
	// Full means that the owner has no memory left for a new key.
	Full
	// Unreachable means that the receiver relayed the check and got no answer in time.
	Unreachable
	// OtherLimits means that the check carried stale limits, because the key's override was set,
	// changed or removed.
	OtherLimits
	// Gone means that the reservation is already settled or the attempt was dropped. Only a check
	// with a Booking gets this status.
	Gone
	// Applied means that the counter operations in Check.Cells were applied.
	Applied
	// Aliased means that nothing was done, because the owner knows the request by the Alias of its
	// Booking.
	Aliased
	numStatuses
)

// Answer is the answer to one Check.
type Answer struct {
	// Number is the Number of the check being answered.
	Number uint64
	Status Status
	// Which is the index, 0 to 15, of the limit that determined the decision. Bits 5 and 6 are flags
	// about a pause of the key.
	Which uint8
	// Offer invites the sender to request a lease. Offer and Deny are sent only if Status is
	// Decided.
	Offer bool
	// Declined means that nothing was done, because the key of a Conditional check has a queue or a
	// ban. Status is then Decided, and Decision is zero.
	Declined bool
	// Decision is valid if Status is Decided.
	Decision bucket.Decision
	// Deny is a deny lease. Its For is at most an hour and its Cost is 0 to bucket.MaxTokens. It is
	// omitted if For is zero.
	Deny lease.Deny
	// Life is how long the hold may be committed, measured from when it was first requested. It is
	// at most an hour, and 0 if nothing is held. It is sent only if Status is Decided.
	Life time.Duration
	// Entry is the text of the key's override if Status is OtherLimits, or "" if the key has no
	// override. See MaxEntryBytes for its length.
	Entry string
	// Cells holds the encoded results of the counter operations (see package cell) if Status is
	// Applied. If Status is Decided or Aliased, the field is reused for the booking.Amounts of a
	// repeated reservation, which keeps Answer small. Amounts are only sent in response to a Booking
	// with an Alias.
	Cells string
	// By is the stable ID of the node that decided, if the check was relayed. With NotOwner it is a
	// hint at the owner. It may accompany any Status.
	By string
}

// AnswersFrame is a batch of answers. Decoding reuses its slice.
type AnswersFrame struct {
	// Dequeued is the number of checks frames read from this stream so far. It provides flow
	// control: each increment lets the sender send another frame.
	Dequeued uint64
	Answers  []Answer
}

const (
	statusMask   byte = 7
	flagAllowed  byte = 1 << 3
	flagBy       byte = 1 << 4
	flagOffer    byte = 1 << 5
	flagDeny     byte = 1 << 6
	flagHeld     byte = 1 << 7
	flagAmounts  byte = 1 << 7    // set in the byte that holds Which, not in the flags
	pauseFlags   byte = 3 << 5    // likewise
	flagDeclined byte = 1 << 4    // likewise
	flagBooked        = flagOffer // with the status Aliased: amounts follow
	maxNameBytes      = 255
)

// AppendAnswers appends the encoding of f to b.
func AppendAnswers(b []byte, f *AnswersFrame) []byte {
	b = append(b, byte(typeAnswers))
	b = binary.AppendUvarint(b, f.Dequeued)
	for i := range f.Answers {
		a := &f.Answers[i]
		flags := byte(a.Status) & statusMask
		if a.Decision.Allowed {
			flags |= flagAllowed
		}
		if a.By != "" {
			flags |= flagBy
		}
		if a.Status == Decided && a.Offer {
			flags |= flagOffer
		}
		if a.Status == Decided && a.Deny.For > 0 {
			flags |= flagDeny
		}
		if a.Status == Decided && a.Life > 0 {
			flags |= flagHeld
		}
		if a.Status == Aliased && a.Cells != "" {
			flags |= flagBooked
		}
		b = append(b, flags)
		b = binary.AppendUvarint(b, a.Number)
		if a.By != "" {
			b = appendBytes(b, a.By)
		}
		if a.Status == Decided {
			which := a.Which
			if a.Declined {
				which |= flagDeclined
			}
			if a.Cells == "" {
				b = append(b, which)
			} else {
				b = appendCosts(append(b, which|flagAmounts), booking.Amounts(a.Cells).List())
			}
			b = binary.AppendUvarint(b, uint64(a.Decision.Remaining))
			b = binary.AppendUvarint(b, uint64(a.Decision.RetryAfter))
			b = binary.AppendUvarint(b, uint64(a.Decision.ResetAfter))
		}
		if a.Status == Aliased && a.Cells != "" {
			b = appendCosts(b, booking.Amounts(a.Cells).List())
		}
		if a.Status == OtherLimits {
			b = appendBytes(b, a.Entry)
		}
		if a.Status == Applied {
			b = appendBytes(b, a.Cells)
		}
		if flags&flagDeny != 0 {
			b = appendDeny(b, a.Deny)
		}
		if flags&flagHeld != 0 {
			b = binary.AppendUvarint(b, uint64(a.Life))
		}
	}
	return b
}

// DecodeAnswers decodes an answers frame into f. Any error wraps ErrFrame and leaves f invalid.
func DecodeAnswers(frame []byte, f *AnswersFrame) error {
	r := newReader(frame, typeAnswers)
	f.Dequeued = r.Uvarint()
	f.Answers = f.Answers[:0]
	for r.Left() > 0 {
		flags := r.Byte()
		a := Answer{Status: Status(flags & statusMask), Number: r.Uvarint()}
		if flags&flagBy != 0 {
			a.By = string(r.Field(maxNameBytes))
		}
		if a.Status == Decided {
			if a.Which, a.Offer = r.Byte(), flags&flagOffer != 0; a.Which&flagAmounts != 0 {
				a.Which, a.Cells = a.Which&^flagAmounts, string(r.amounts())
			}
			a.Declined = a.Which&flagDeclined != 0
			a.Which &^= flagDeclined
			a.Decision = bucket.Decision{
				Allowed:    flags&flagAllowed != 0,
				Remaining:  r.Int63(),
				RetryAfter: r.Duration(),
				ResetAfter: r.Duration(),
			}
			if flags&flagDeny != 0 {
				a.Deny = r.deny()
			}
			if flags&flagHeld != 0 {
				a.Life = r.leaseDuration()
			}
		}
		if a.Status == Aliased && flags&flagBooked != 0 {
			a.Cells = string(r.amounts())
		}
		if a.Status == OtherLimits {
			a.Entry = string(r.Field(maxTextBytes))
		}
		if a.Status == Applied {
			a.Cells = string(r.Field(cell.MaxBytes))
		}
		if a.Declined && a.Decision.Allowed {
			r.Fail("a declined check is admitted")
		}
		f.Answers = append(f.Answers, a)
	}
	return r.End()
}

// amounts reads a booking.Amounts that was encoded by appendCosts.
func (r *reader) amounts() booking.Amounts {
	amounts := make([]int64, r.Count(maxGroupLimits+2*booking.MaxOthers, 1))
	if len(amounts) == 0 {
		r.Fail("empty list of reserved amounts")
	}
	for i := range amounts {
		amounts[i] = r.UpTo(bucket.MaxTokens)
	}
	return booking.AmountsOf(amounts)
}
