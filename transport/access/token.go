package access

import (
	"crypto/rand"
	"crypto/sha256"
	"encoding/base32"
	"encoding/hex"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"time"
	"unicode"

	"github.com/drossel-dev/drossel/bucket"
	"github.com/drossel-dev/drossel/bucket/policy"
)

// Role is what a token may ask for.
type Role string

// The roles there are. Check and Read are apart, because a check takes tokens from buckets, and who only watches must not be able to.
const (
	Check Role = "check" // asks for checks
	Read  Role = "read"  // sees policies, members, limits of keys, leases and metrics
	Admin Role = "admin" // may do all that, and change it
	// Tenant asks why requests were denied whose attribute tenant is the name of the token.
	Tenant Role = "tenant"
	// anybody is the role that calls need which are for everybody, such as health checks.
	anybody Role = ""
)

// Roles are all roles.
func Roles() []Role { return []Role{Check, Read, Admin, Tenant} }

// includes says whether who has the role may make a call that needs another.
func (r Role) includes(needed Role) bool { return needed == anybody || r == needed || r == Admin }

// Token is what a token may do. It does not have the text, which is shown once, when the token is made.
type Token struct {
	// Name is how people call it, such as that of the service that has it.
	Name string `json:"name"`
	Role Role   `json:"role"`
	// Policies are those that it may ask for: names, in which * stands for any text. Default: all. Only for the role check.
	Policies []string `json:"policies,omitempty"`
	// Networks are where its callers are. Default: anywhere. What counts is the other end of the connection, and no header.
	Networks []netip.Prefix `json:"networks,omitempty"`
	// Rate is how many checks it may ask for in the whole cluster, such as 1000/s. Default: any number.
	Rate string `json:"rate,omitempty"`
	// Ends is when it ceases to count. Default: never.
	Ends time.Time `json:"ends,omitzero"`
	// Made and Node say when and where it was made.
	Made time.Time `json:"made"`
	Node string    `json:"node,omitempty"`
}

const (
	maxName    = 100
	maxEntries = 20 // of Policies and of Networks
)

// ErrToken is wrapped by errors that say what is wrong with a token that is to be made, revoked or read from a file.
var ErrToken = errors.New("invalid token")

// Validate says all that is wrong. The error wraps ErrToken.
func (t *Token) Validate() error {
	var wrong []error
	say := func(format string, args ...any) { wrong = append(wrong, fmt.Errorf(format, args...)) }
	if t.Name == "" || len(t.Name) > maxName || strings.ContainsFunc(t.Name, func(r rune) bool { return !unicode.IsPrint(r) || r == unicode.ReplacementChar }) {
		say("name: want a text of 1 to %d bytes, such as that of the service that will have the token", maxName)
	}
	if !slices.Contains(Roles(), t.Role) {
		say("role is %.40q, want check, read or admin, or tenant", t.Role)
	} else if len(t.Policies) > 0 && t.Role != Check {
		say("policies: only a token with the role check can be for some policies, and this one has the role %s", t.Role)
	}
	if len(t.Policies) > maxEntries || slices.ContainsFunc(t.Policies, func(p string) bool { return p == "" || len(p) > maxName }) {
		say("policies: want at most %d names of 1 to %d bytes", maxEntries, maxName)
	}
	if len(t.Networks) > maxEntries || slices.ContainsFunc(t.Networks, func(n netip.Prefix) bool { return !n.IsValid() }) {
		say("networks: want at most %d, such as 10.0.0.0/8", maxEntries)
	}
	if l, err := t.limit(); err != nil {
		say("rate: %w", err)
	} else if l != nil && l.Burst == 0 {
		say("rate is %s, want more than none", t.Rate)
	}
	if wrong == nil {
		return nil
	}
	return fmt.Errorf("%w: %w", ErrToken, errors.Join(wrong...))
}

// limit returns that of Rate, nil if there is none.
func (t *Token) limit() (*bucket.Limit, error) {
	if t.Rate == "" {
		return nil, nil
	}
	l, err := policy.ParseRate(t.Rate)
	if err == nil {
		err = l.Validate()
	}
	return &l, err
}

// Prefix begins the text of every token, so that scanners for secrets find those that were left in a repository.
const Prefix = "drossel_"

const (
	randomBytes = 20 // 160 bits
	textBytes   = len(Prefix) + randomBytes*8/5
)

var letters = base32.NewEncoding("abcdefghijklmnopqrstuvwxyz234567").WithPadding(base32.NoPadding)

// NewText returns the text of a new token. Nobody can guess it.
func NewText() string {
	random := make([]byte, randomBytes)
	rand.Read(random) // it never fails
	return Prefix + letters.EncodeToString(random)
}

// Hash is what nodes know of the text of a token. A fast hash is enough: the text is random, and so long that nobody can try all there are.
type Hash [sha256.Size]byte

// HashOf returns the hash of a text.
func HashOf(text string) Hash {
	var room [2 * textBytes]byte // so that the usual text needs no memory of its own
	return sha256.Sum256(append(room[:0], text...))
}

// String returns the hash in hex.
func (h Hash) String() string { return hex.EncodeToString(h[:]) }

// MarshalText implements encoding.TextMarshaler.
func (h Hash) MarshalText() ([]byte, error) { return []byte(h.String()), nil }

// UnmarshalText implements encoding.TextUnmarshaler.
func (h *Hash) UnmarshalText(text []byte) error {
	b, err := hex.DecodeString(string(text))
	if err != nil || len(b) != len(h) {
		return fmt.Errorf("%w: the hash of one has %d characters, want %d in hex", ErrToken, len(text), 2*len(h))
	}
	copy(h[:], b)
	return nil
}

// idBytes are shown of a hash, to tell tokens of one name apart.
const idBytes = 4

// ID is a short name for the token with the hash.
func (h Hash) ID() string { return hex.EncodeToString(h[:idBytes]) }
