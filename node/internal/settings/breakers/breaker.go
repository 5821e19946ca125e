package breakers

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/cespare/xxhash/v2"
)

// A Breaker is the latest change of one policy's circuit breaker.
type Breaker struct {
	Policy string `json:"policy"`
	Open   bool   `json:"open"`
	// Time and Node are when and on which node it was opened or closed. Both are zero if it never was.
	Time time.Time `json:"time,omitzero"`
	Node string    `json:"node,omitempty"`
	// By is the caller's access token and address, or "program". Reason is free text from the caller.
	By     string `json:"by,omitempty"`
	Reason string `json:"reason,omitempty"`
	// Number orders the changes of one breaker. It is at least Time in Unix microseconds.
	Number int64 `json:"number,omitempty"`
	// ExpiresAt is when a temporary change ends. Then is the earlier change to which it gives way. If
	// that is nil, the breaker is closed.
	ExpiresAt time.Time `json:"expires_at,omitzero"`
	Then      *Breaker  `json:"then,omitempty"`
}

// ByExpiry is Breaker.By after an expiry has closed the breaker.
const ByExpiry = "expiry"

// State returns "open" or "closed".
func (b Breaker) State() string {
	if b.Open {
		return "open"
	}
	return "closed"
}

// String returns the state, with the time, author and reason of the change.
func (b Breaker) String() string {
	text := b.State()
	if !b.Time.IsZero() {
		text += fmt.Sprintf(" since %s UTC, by %s", b.Time.UTC().Format(time.DateTime), b.By)
	}
	if !b.ExpiresAt.IsZero() {
		text += fmt.Sprintf(", until %s UTC (then %s)", b.ExpiresAt.UTC().Format(time.DateTime), b.at(b.ExpiresAt).State())
	}
	if b.Reason != "" {
		text += ": " + b.Reason
	}
	return text
}

// supersedes reports whether b wins over another change of the same breaker.
func (b Breaker) supersedes(other Breaker) bool {
	return cmp.Or(
		cmp.Compare(b.Number, other.Number), cmp.Compare(b.State(), other.State()), cmp.Compare(b.Node, other.Node),
	) > 0
}

// A snapshot is an immutable set of breakers. It implements cluster.Snapshot. The zero value is empty.
type snapshot struct {
	byPolicy map[string]Breaker
	digest   uint64
}

// newer returns the changes that supersede those in s.
func (s *snapshot) newer(changes []Breaker) []Breaker {
	return slices.DeleteFunc(slices.Clone(changes), func(b Breaker) bool { return !b.supersedes(s.byPolicy[b.Policy]) })
}

// with returns a copy of s with the changes merged in.
func (s *snapshot) with(changes []Breaker) *snapshot {
	next := &snapshot{byPolicy: make(map[string]Breaker)}
	maps.Copy(next.byPolicy, s.byPolicy)
	for _, b := range changes {
		if b.supersedes(next.byPolicy[b.Policy]) {
			next.byPolicy[b.Policy] = b
		}
	}
	for _, b := range next.byPolicy {
		next.digest += xxhash.Sum64(fmt.Appendf(nil, "%q %d %t %q", b.Policy, b.Number, b.Open, b.Node))
	}
	return next
}

func (s *snapshot) Digest() uint64 { return s.digest }

func (s *snapshot) Missing(others []Breaker) []Breaker {
	return new(snapshot).with(others).newer(s.Records())
}

// Records returns the breakers, sorted by policy.
func (s *snapshot) Records() []Breaker {
	return slices.SortedFunc(maps.Values(s.byPolicy), func(a, b Breaker) int { return cmp.Compare(a.Policy, b.Policy) })
}
