package cell

import (
	"math"
	"time"
)

const (
	// MaxValue bounds the value of a cell and all numbers of an Op, above and below zero.
	MaxValue int64 = 1e15
	// NoLimit is the Limit of an Op whose library does not send its limit.
	NoLimit = MaxValue
	// MaxLife bounds all durations but Forever.
	MaxLife = 50 * 365 * 24 * time.Hour
	// Forever is the Life of a cell that does not expire.
	Forever time.Duration = math.MaxInt64
	// MaxOps bounds the operations on one key that are applied together.
	MaxOps = 256
)

// Cell is a number that expires. The zero Cell does not exist.
type Cell struct {
	Exists bool
	Value  int64
	// Life is how long it still exists. At 0 it is in its last instant.
	Life time.Duration
}

// Pair is all that is kept of a key.
type Pair [2]Cell

// Verb says what an Op does.
type Verb uint8

// The verbs from Count on are hits: they take Amount, or give it back if it is negative.
const (
	// Read changes nothing.
	Read Verb = iota
	// Delete removes the cell. The outcome has what it was.
	Delete
	// Set gives the cell the value Amount, for Life.
	Set
	// Expire has a cell that exists end after Life, or at once if that is 0.
	Expire
	// Count adds Amount, also beyond Limit. A cell that has no end gets Life.
	Count
	// Block is Count. Beyond Limit it sets the second cell for Span, and denies until that ends.
	Block
	// CountBelow is Count, but adds nothing once the count has reached Limit.
	CountBelow
	// Flow takes from a bucket of Limit tokens, into which Rate tokens flow per Life. It may overdraw the bucket by what flows in during Span.
	Flow
	// Refill takes from a bucket of Limit tokens, which gets Rate tokens at each whole second.
	Refill
	// Estimate admits Limit in a sliding window of Life, which it estimates from this window's count and the previous one in the second cell.
	Estimate
	// Log admits Limit in an exact sliding window of Life. With an Amount of 0 it only reads, and needs no Life. The first cell of the outcome has
	// the count and the time for which the oldest hit still counts, and the second the same for the newest. Package table applies it.
	Log
	verbs
)

// Flags modify a verb.
type Flags uint16

const (
	// Second has Read, Delete, Set, Expire and Count use the second cell.
	Second Flags = 1 << iota
	// IfAbsent has Set leave a cell alone that exists, and Expire one that has an end.
	IfAbsent
	// IfPositive has Count leave a cell alone whose value is not above zero, and stop at zero.
	IfPositive
	// EndsEarly has Count take a cell in its last millisecond for one that has no end.
	EndsEarly
	// Restart has Count begin at zero if the cell has no end.
	Restart
	// RenewAlways has Count give the cell Life each time.
	RenewAlways
	// RenewFromZero has Count give the cell Life if its value was zero.
	RenewFromZero
	// RenewBeyond has Count give the cell Life beyond Limit.
	RenewBeyond
	// BackOff is RenewBeyond, and doubles Life with each further hit.
	BackOff
	// AtMost has Flow take as much of Amount as there is.
	AtMost
)

// Op is one operation on a key. Its verb says which fields count.
type Op struct {
	Verb                Verb
	Flags               Flags
	Amount, Limit, Rate int64
	Life, Span          time.Duration
}

// Valid says whether the arithmetic is defined for the operation.
func (o *Op) Valid() bool {
	switch {
	case o.Verb >= verbs, o.Amount < -MaxValue, max(o.Amount, o.Limit, o.Rate) > MaxValue, min(o.Limit, o.Rate) < 0:
		return false
	case min(o.Life, o.Span) < 0, o.Span > MaxLife, o.Life > MaxLife && (o.Life != Forever || o.Verb > Count):
		return false
	case o.Verb == Flow:
		return o.Rate > 0 && o.Life > 0
	case o.Verb == Refill:
		return o.Rate > 0
	case o.Verb == Estimate, o.Verb == Log && o.Amount != 0:
		return o.Life > 0
	}
	return true
}

// IsHit says whether the operation asks to be admitted.
func (o *Op) IsHit() bool { return o.Verb >= Count && o.Amount > 0 }

// GivesBack says whether the operation undoes hits. It must not be applied twice.
func (o *Op) GivesBack() bool { return o.Verb >= Count && o.Amount < 0 }

// Index says which cell of the pair the operation is about.
func (o *Op) Index() int {
	if o.has(Second) && o.Verb <= Count {
		return 1
	}
	return 0
}

func (o *Op) has(f Flags) bool { return o.Flags&f != 0 }

// Outcome is the result of an Op.
type Outcome struct {
	// Cells are those of the key afterwards.
	Cells Pair
	// Taken is how much was added to the count.
	Taken int64
	// Began says that Count has begun a window.
	Began bool
	// Denied says that a hit is beyond the limit, or that another operation had no effect.
	Denied bool
	// Fault says why nothing was done.
	Fault Fault
}

// Fault is why an Op could not be applied.
type Fault uint8

// The faults. 0 is none.
const (
	Overflow Fault = iota + 1
	WrongKind
	NoRoom
)

// Error implements error.
func (f Fault) Error() string {
	switch f {
	case Overflow:
		return "the count would be beyond 10^15"
	case WrongKind:
		return "the key is in use by another kind of limit: give each limiter a prefix of its own"
	case NoRoom:
		return "the node that owns the key has no room for it: raise --table-bytes, or add nodes"
	}
	return "none"
}

// Call is an operation on a key as a client names it, and its result.
type Call struct {
	// DB is the number of the database. Each has its own keys.
	DB  uint8
	Key string
	Op  Op
	// Outcome counts if Err is nil.
	Outcome Outcome
	Err     error
}
