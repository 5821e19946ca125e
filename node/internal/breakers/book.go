package breakers

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/cespare/xxhash/v2"
)

// Breaker is the latest change of the breaker of one policy.
type Breaker struct {
	Policy string `json:"policy"`
	Open   bool   `json:"open"`
	// Time is when it was opened or closed, and Node through which node. Both are zero if it never was.
	Time time.Time `json:"time,omitzero"`
	Node string    `json:"node,omitempty"`
	// By names the token and the address of the caller, or is "program". Reason is in the caller's words.
	By     string `json:"by,omitempty"`
	Reason string `json:"reason,omitempty"`
	// Number orders the changes of one breaker. It is the microsecond of Unix time of the change, or more.
	Number int64 `json:"number,omitempty"`
}

// State returns "open" or "closed".
func (b Breaker) State() string {
	if b.Open {
		return "open"
	}
	return "closed"
}

// String says how the breaker stands, since when, by whom and why.
func (b Breaker) String() string {
	text := b.State()
	if !b.Time.IsZero() {
		text += fmt.Sprintf(" since %s UTC, by %s", b.Time.UTC().Format(time.DateTime), b.By)
	}
	if b.Reason != "" {
		text += ": " + b.Reason
	}
	return text
}

// after says whether b wins over another change of the same breaker.
func (b Breaker) after(other Breaker) bool {
	return cmp.Or(cmp.Compare(b.Number, other.Number), cmp.Compare(b.State(), other.State()), cmp.Compare(b.Node, other.Node)) > 0
}

// book has the breakers by policy. It is immutable, and the zero book is empty.
type book struct {
	byPolicy map[string]Breaker
	digest   uint64
}

// newer returns the changes that win over those of the book.
func (k *book) newer(changes []Breaker) []Breaker {
	return slices.DeleteFunc(slices.Clone(changes), func(b Breaker) bool { return !b.after(k.byPolicy[b.Policy]) })
}

// with returns a book that has these changes too, as far as they win.
func (k *book) with(changes []Breaker) *book {
	next := &book{byPolicy: make(map[string]Breaker)}
	maps.Copy(next.byPolicy, k.byPolicy)
	for _, b := range changes {
		if b.after(next.byPolicy[b.Policy]) {
			next.byPolicy[b.Policy] = b
		}
	}
	for _, b := range next.byPolicy {
		next.digest += xxhash.Sum64(fmt.Appendf(nil, "%q %d %t %q", b.Policy, b.Number, b.Open, b.Node))
	}
	return next
}

// all returns the breakers in the order of their policies.
func (k *book) all() []Breaker {
	return slices.SortedFunc(maps.Values(k.byPolicy), func(a, b Breaker) int { return cmp.Compare(a.Policy, b.Policy) })
}
