package transport

import (
	"encoding/binary"
	"time"

	"github.com/drossel-dev/drossel/bucket/protect"
)

// TurnVerdict is what a Turn says.
type TurnVerdict uint8

// The verdicts.
const (
	TurnGiven   TurnVerdict = iota // the request may ask for its cost now, or call its backend
	TurnRefused                    // it is denied
	TurnMoved                      // the node does not decide for the key
	TurnEnded                      // another node has said that the call is over, or goes on with it
	TurnsNeeded                    // it answers no ticket: all requests of the key whose ID.Hi is Number have to take turns for now
)

// Turn answers the Ticket with the same Number. No number is negative.
type Turn struct {
	Verdict TurnVerdict
	Number  uint64
	// Queued says that the request has had to wait, and Crowded that others still do.
	Queued, Crowded bool
	// Refusal is a policy.Refusal. Which limit is in the way, and Remaining, RetryAfter and ResetAfter are those of its decision.
	Refusal, Which         uint8
	Remaining              int64
	RetryAfter, ResetAfter time.Duration
	// Quiet is for how long such requests of the same flow may be refused without asking.
	Quiet time.Duration
	// Learned is what the owner knows of a protected backend.
	Learned protect.Learned
}

// AppendTurns appends a frame of at most MaxTickets turns to b. The side that was dialed sends it.
func AppendTurns(b []byte, turns []Turn) []byte {
	b = append(b, byte(typeTurns))
	for i := range turns {
		t := &turns[i]
		b = binary.BigEndian.AppendUint64(append(b, byte(t.Verdict), bit(t.Queued), bit(t.Crowded), t.Refusal, t.Which), t.Number)
		b = appendLearned(appendNumbers(appendNumbers(b, t.Remaining), t.RetryAfter, t.ResetAfter, t.Quiet), &t.Learned)
	}
	return b
}

// IsTurns says whether a frame that came is one of turns. It may come where answers are due.
func IsTurns(frame []byte) bool { return len(frame) > 0 && frameType(frame[0]) == typeTurns }

// DecodeTurns appends the turns of a frame to into. The error wraps ErrFrame.
func DecodeTurns(frame []byte, into []Turn) ([]Turn, error) {
	r := open(frame, typeTurns)
	for r.Left() > 0 {
		into = append(into, Turn{
			Verdict: TurnVerdict(r.UpTo(int64(TurnsNeeded))), Queued: r.bit(), Crowded: r.bit(), Refusal: r.Byte(), Which: r.Byte(), Number: r.Uint64(),
			Remaining: r.Int63(), RetryAfter: r.Duration(), ResetAfter: r.Duration(), Quiet: r.bookingTerm(), Learned: r.learned(),
		})
	}
	return into, r.End()
}
