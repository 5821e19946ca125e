package booking

import "time"

// State says how far a reservation is.
type State uint8

// The states. At its end what is held gives itself back, and what has begun stays taken.
const (
	Held    State = iota + 1 // nothing was sent to the backend
	Begun                    // the request is under way
	Settled                  // the truth is booked
)

// Verb says what is asked for.
type Verb uint8

// The verbs.
const (
	Ask    Verb = iota + 1 // at least so much
	Settle                 // exactly so much, for good
	Drop                   // undo one attempt, because another key has denied it
)

// Request is what is said of one reservation to the owner of one key. The tokens go beside it.
type Request struct {
	Verb Verb
	// Number names the reservation at this key, and at no other.
	Number uint64
	// Try names the attempt. Of several that were admitted one may be dropped, and the others stand.
	// Dropping the last one also undoes what it has added. Attempt 0 is never dropped.
	Try uint64
	// Alias is the other number of a request with an ID: nodes number it differently before and after an
	// upgrade is finalized. If the owner knows only the alias it does nothing, and says so. Alias is 0 for
	// other requests, and equals Number if there is no other number to look for.
	Alias uint64
	// State is that which is asked for: Held, Begun, or Settled for a request whose cost is known, but which may be sent again.
	State State
	// Life is how long what is held stays so. In a limit in flight it is how long anything stays, unless it is asked for again.
	Life time.Duration
	// InFlight says that the limit counts how many are under way.
	InFlight bool
	// Valid is how long the reservation may still be settled.
	Valid time.Duration
	// Granted says that the caller was told "admitted": then it is booked whether it fits or not.
	Granted bool
	// Charge marks a Settle whose sender waits for the answer. Like a check, it has to use the key's
	// override, and applies a change of limits. Without it the limits may be out of date, as in a retry.
	// Older nodes ignore it.
	Charge bool
	// Keep has a bit for each limit of which Settle leaves what is booked.
	Keep uint16
	// Paid says that tokens which the owner has lent pay for the reservation, and has them of each limit: who asks holds them until he has the answer. The owner makes an
	// entry of them without taking anything. nil: nothing is paid.
	Paid []int64
	// PaidAgo is how long ago they were taken aside, or longer.
	PaidAgo time.Duration
}

// IsCheck reports whether r books a check with a request ID. Unlike a reservation, that has no life.
func (r *Request) IsCheck() bool { return r.Alias != 0 && r.Life == 0 && r.Verb != Drop }

// Repeats reports whether r is a Reserve with a request ID, which takes nothing more if the reservation
// is open already.
func (r *Request) Repeats() bool { return r.Alias != 0 && r.Life != 0 && r.Verb == Ask }

// Expired returns the number under which an owner remembers, for IDWindow, that the slot of a reservation
// has expired after its request began.
func Expired(number uint64) uint64 { return ^number }

// IDWindow is how long an admitted request with an ID is remembered.
const IDWindow = 2 * time.Minute

// What happens in limits in flight: a call lives for CallLife after it was asked for, or renewed, and an owner waits a thirty-second part longer, so that the
// caller has stopped even if its clock is slow. After the loss of an owner the next one admits nothing new for that time: by then all that is under way was told
// again, or has ended. Who finds no place may try again after CallRetry.
const (
	CallLife  = 2 * time.Second
	CallQuiet = CallLife + CallLife/32
	CallRetry = time.Second
)
