package meter

import (
	"context"
	"time"
)

// Sink receives events.
type Sink interface {
	// Send delivers up to MaxSend events, and returns those that the receiver will never accept.
	// After an error all of them are sent again, unless it is a *PartialError that acknowledges some.
	// Send is not called concurrently.
	Send(ctx context.Context, events []Event) ([]Refusal, error)
}

// A Refusal is an event that the receiver has permanently rejected.
type Refusal struct {
	Event  Event
	Reason string
}

// MaxSend is the largest number of events that a Sink is given at once.
const MaxSend = 100

// PartialError is an error of Sink.Send that acknowledges single events and says how to retry the rest.
type PartialError struct {
	// Err is why some events are not delivered.
	Err error
	// Sink is the sink that acknowledges Delivered and Refused, as a pointer. A Meter ignores both
	// lists unless this is its Config.Sink: a sink that wraps another one may have further
	// receivers, which still need these events.
	Sink Sink
	// Delivered are the IDs of the events that the receiver has. They are not sent again.
	Delivered []string
	// Refused are the events that the receiver will never accept. They are set aside.
	Refused []Refusal
	// RetryAfter is the pause that the receiver has asked for, or 0. At most an hour is honoured.
	RetryAfter time.Duration
	// Blame decides whether later events are sent before the rest of these.
	Blame Blame
}

// Error returns the text of Err.
func (e *PartialError) Error() string { return e.Err.Error() }

// Unwrap returns Err.
func (e *PartialError) Unwrap() error { return e.Err }

// Blame is the likely cause of a PartialError.
type Blame int

const (
	// BlameReceiver means that the receiver is unavailable or busy. All events wait, in order.
	BlameReceiver Blame = iota
	// BlameEvents means that the receiver has rejected these events. Later ones are sent at once.
	BlameEvents
	// BlameEither means that the receiver has failed, perhaps because of these events. Later ones
	// are sent first, after a backoff.
	BlameEither
)
