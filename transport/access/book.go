package access

import (
	"bytes"
	"crypto/sha256"
	"encoding/json"
	"maps"
	"slices"
	"time"

	"github.com/drossel-dev/drossel/bucket"
)

// A Record is an access token in the form that nodes store and exchange.
type Record struct {
	Hash Hash `json:"hash"`
	// Token is a Token encoded as JSON. It is kept verbatim, because a newer version may have added
	// fields that this version does not know.
	Token json.RawMessage `json:"token"`
	// Revoked is when the token was revoked. The record remains as a tombstone, so that a node that
	// missed the revocation cannot resurrect the token.
	Revoked time.Time `json:"revoked,omitzero"`
}

// NewRecord returns the record for token t with the secret text. The error wraps ErrToken.
func NewRecord(text string, t Token) (r Record, err error) {
	if err := t.Validate(); err != nil {
		return r, err
	}
	r.Hash = HashOf(text)
	r.Token, err = json.Marshal(t)
	return r, err
}

// An entry is a decoded Record.
type entry struct {
	Record
	Token
	limit  *bucket.Limit // the parsed Rate, or nil if unlimited
	usable bool          // this version understands all of the token's fields
}

// A Book is the immutable set of a cluster's access tokens. The zero Book and a nil *Book are
// empty.
//
// Tokens are only created and revoked, never modified. Books therefore merge by union, and converge
// whatever the order of merging.
type Book struct {
	entries map[Hash]*entry
	digest  Hash
}

// With returns the union of b and records, or b itself if that changes nothing. If a token was
// revoked more than once, the earliest revocation wins.
func (b *Book) With(records []Record) *Book {
	next := Book{}
	if b != nil {
		next.entries = b.entries
	}
	changed := false
	for _, r := range records {
		old := next.entries[r.Hash]
		if old != nil {
			if r.Revoked.IsZero() || !old.Revoked.IsZero() && !r.Revoked.Before(old.Revoked) {
				continue
			}
			r.Token = old.Record.Token
		}
		if !changed {
			changed, next.entries = true, maps.Clone(next.entries)
		}
		if next.entries == nil {
			next.entries = make(map[Hash]*entry)
		}
		next.entries[r.Hash] = newEntry(r)
	}
	if !changed {
		return b
	}
	next.digest = next.sum()
	return &next
}

// newEntry decodes a record. A token with unknown fields is unusable on this node, because those
// fields may be restrictions that the node cannot enforce.
func newEntry(r Record) *entry {
	e := &entry{Record: r}
	dec := json.NewDecoder(bytes.NewReader(r.Token))
	dec.DisallowUnknownFields()
	err := dec.Decode(&e.Token)
	if err == nil {
		err = e.Validate()
	}
	if e.usable = err == nil; e.usable {
		e.limit, _ = e.Token.limit() // checked by Validate
	}
	return e
}

// sum computes the book's digest.
func (b *Book) sum() (h Hash) {
	hasher := sha256.New()
	hashes := slices.SortedFunc(maps.Keys(b.entries), func(a, b Hash) int { return bytes.Compare(a[:], b[:]) })
	for _, hash := range hashes {
		hasher.Write(hash[:])
		if r := b.entries[hash].Revoked; !r.IsZero() {
			hasher.Write([]byte(r.UTC().Format(time.RFC3339Nano)))
		}
	}
	hasher.Sum(h[:0])
	return h
}

// Digest returns a hash that is equal for books with the same tokens and revocations.
func (b *Book) Digest() Hash {
	if b == nil {
		return Hash{}
	}
	return b.digest
}

// IsEmpty reports whether no token was ever created. Revoked and expired tokens count, so that
// losing the last token does not turn authentication off.
func (b *Book) IsEmpty() bool { return b == nil || len(b.entries) == 0 }

// Records returns all records, sorted by hash, for replication and persistence.
func (b *Book) Records() []Record {
	if b == nil {
		return nil
	}
	records := make([]Record, 0, len(b.entries))
	for _, e := range b.entries {
		records = append(records, e.Record)
	}
	slices.SortFunc(records, func(a, b Record) int { return bytes.Compare(a.Hash[:], b.Hash[:]) })
	return records
}

// Missing returns the records of b that are absent or outdated in others.
func (b *Book) Missing(others []Record) (missing []Record) {
	theirs := new(Book).With(others)
	for _, r := range b.Records() {
		if theirs.With([]Record{r}) != theirs {
			missing = append(missing, r)
		}
	}
	return missing
}

// Listed is a token with its ID and status, as returned by List.
type Listed struct {
	ID string `json:"id"`
	Token
	Revoked time.Time `json:"revoked,omitzero"`
	// Unknown reports that a newer version created the token, and that nodes of this version reject
	// it.
	Unknown bool `json:"unknown,omitempty"`
}

// List returns all tokens, oldest first.
func (b *Book) List() []Listed {
	list := []Listed{}
	if b == nil {
		return list
	}
	for hash, e := range b.entries {
		list = append(list, Listed{hash.ID(), e.Token, e.Revoked, !e.usable})
	}
	slices.SortFunc(list, func(a, b Listed) int {
		if c := a.Made.Compare(b.Made); c != 0 {
			return c
		}
		return bytes.Compare([]byte(a.ID), []byte(b.ID))
	})
	return list
}

// Named returns the records of the tokens with the given name or ID that are neither revoked nor
// expired at now.
func (b *Book) Named(name string, now time.Time) (found []Record) {
	if b == nil {
		return nil
	}
	for hash, e := range b.entries {
		if (e.Name == name || hash.ID() == name) && e.Revoked.IsZero() && !e.isExpired(now) {
			found = append(found, e.Record)
		}
	}
	return found
}

// HasAdmin reports whether the book has an admin token that is valid at now and is not in except.
func (b *Book) HasAdmin(now time.Time, except []Record) bool {
	if b == nil {
		return false
	}
	for hash, e := range b.entries {
		if e.usable && e.Role == Admin && e.Revoked.IsZero() && !e.isExpired(now) &&
			!slices.ContainsFunc(except, func(r Record) bool { return r.Hash == hash }) {
			return true
		}
	}
	return false
}

func (e *entry) isExpired(now time.Time) bool { return !e.Ends.IsZero() && !now.Before(e.Ends) }
