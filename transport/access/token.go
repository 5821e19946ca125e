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

// A Role is the set of calls that a token may make.
type Role string

// The roles. Check and Read are separate, because a check consumes tokens from buckets, which an
// observer must not be able to do.
const (
	Check Role = "check" // makes checks and reservations
	Read  Role = "read"  // reads policies, members, overrides, leases and metrics
	Admin Role = "admin" // may make every call, including changes
	// Tenant may look up the denials of requests whose attribute "tenant" equals the token's name.
	Tenant Role = "tenant"
	// Customers may manage customer records and API keys, top up credits, read usage, and charge,
	// refund or erase a customer by ID.
	Customers Role = "customers"
	// public is the role required by calls that anyone may make, such as health checks.
	public Role = ""
)

// Roles returns all roles.
func Roles() []Role { return []Role{Check, Read, Admin, Tenant, Customers} }

// includes reports whether r permits a call that requires the role needed.
func (r Role) includes(needed Role) bool { return needed == public || r == needed || r == Admin }

// Token describes an access token and its permissions. It does not contain the secret text, which
// is shown only once, when the token is created.
type Token struct {
	// Name is a human-readable name, such as that of the service that uses the token.
	Name string `json:"name"`
	Role Role   `json:"role"`
	// Policies lists the policies that the token may use, with * as a wildcard. It applies only to
	// the role Check. Default: all.
	Policies []string `json:"policies,omitempty"`
	// Reset permits a token with the role Check to reset the keys of its policies.
	Reset bool `json:"reset,omitempty"`
	// Networks lists the networks that callers may connect from. Only the connection's remote
	// address is checked, never a header. Default: any.
	Networks []netip.Prefix `json:"networks,omitempty"`
	// Rate limits the token's checks across the cluster, for example to 1000/s. Default: unlimited.
	Rate string `json:"rate,omitempty"`
	// Ends is when the token expires. Default: never.
	Ends time.Time `json:"ends,omitzero"`
	// Made and Node record when and on which node the token was created.
	Made time.Time `json:"made"`
	Node string    `json:"node,omitempty"`
}

const (
	maxName    = 100
	maxEntries = 20 // applies to Policies and to Networks
)

// ErrToken is wrapped by errors about a token that is being created, revoked or read from a file.
var ErrToken = errors.New("invalid token")

// Validate reports all problems with the token. The error wraps ErrToken.
func (t *Token) Validate() error {
	var errs []error
	errorf := func(format string, args ...any) { errs = append(errs, fmt.Errorf(format, args...)) }
	unprintable := func(r rune) bool { return !unicode.IsPrint(r) || r == unicode.ReplacementChar }
	if t.Name == "" || len(t.Name) > maxName || strings.ContainsFunc(t.Name, unprintable) {
		errorf("name: want 1 to %d bytes of text, such as the name of the service that will use the token", maxName)
	}
	if !slices.Contains(Roles(), t.Role) {
		errorf("role is %.40q, want check, read, admin, tenant or customers", t.Role)
	} else if len(t.Policies) > 0 && t.Role != Check {
		errorf("policies: only a token with the role check can be limited to policies, but the role is %s", t.Role)
	}
	if t.Reset && t.Role != Check {
		errorf("reset: only a token with the role check can be allowed to reset keys, but the role is %.40s; "+
			"the role admin always may", t.Role)
	}
	if len(t.Policies) > maxEntries ||
		slices.ContainsFunc(t.Policies, func(p string) bool { return p == "" || len(p) > maxName }) {
		errorf("policies: want at most %d names of 1 to %d bytes", maxEntries, maxName)
	}
	if len(t.Networks) > maxEntries ||
		slices.ContainsFunc(t.Networks, func(n netip.Prefix) bool { return !n.IsValid() }) {
		errorf("networks: want at most %d, such as 10.0.0.0/8", maxEntries)
	}
	if l, err := t.limit(); err != nil {
		errorf("rate: %w", err)
	} else if l != nil && l.Burst == 0 {
		errorf("rate is %s, want a positive rate", t.Rate)
	}
	if errs == nil {
		return nil
	}
	return fmt.Errorf("%w: %w", ErrToken, errors.Join(errs...))
}

// limit parses Rate. It returns nil if Rate is empty.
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

// Prefix starts the text of every token, so that secret scanners can detect leaked tokens.
const Prefix = "drossel_"

const (
	randomBytes = 20 // 160 bits
	textBytes   = len(Prefix) + randomBytes*8/5
)

var textEncoding = base32.NewEncoding("abcdefghijklmnopqrstuvwxyz234567").WithPadding(base32.NoPadding)

// NewText returns the secret text for a new token, with 160 random bits.
func NewText() string {
	random := make([]byte, randomBytes)
	rand.Read(random) // never fails
	return Prefix + textEncoding.EncodeToString(random)
}

// A Hash is the SHA-256 of a token's text, which nodes store instead of the text. A fast hash is
// sufficient, because the text is random and too long for a brute-force search.
type Hash [sha256.Size]byte

// HashOf returns the hash of a token's text.
func HashOf(text string) Hash {
	var buf [2 * textBytes]byte // avoids an allocation for a text of the usual length
	return sha256.Sum256(append(buf[:0], text...))
}

// String returns the hash in hex.
func (h Hash) String() string { return hex.EncodeToString(h[:]) }

// MarshalText implements encoding.TextMarshaler.
func (h Hash) MarshalText() ([]byte, error) { return []byte(h.String()), nil }

// UnmarshalText implements encoding.TextUnmarshaler.
func (h *Hash) UnmarshalText(text []byte) error {
	b, err := hex.DecodeString(string(text))
	if err != nil || len(b) != len(h) {
		return fmt.Errorf("%w: the hash has %d characters, want %d hex digits", ErrToken, len(text), 2*len(h))
	}
	copy(h[:], b)
	return nil
}

// idBytes is the number of hash bytes in an ID, which distinguishes tokens with the same name.
const idBytes = 4

// ID returns a short identifier of the token.
func (h Hash) ID() string { return hex.EncodeToString(h[:idBytes]) }
