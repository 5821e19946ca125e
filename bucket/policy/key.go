package policy

import (
	"encoding/binary"
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strconv"
	"strings"
)

// The first byte of an encoded key selects its key space. These values are part of every bucket's
// identity, and must not change.
const (
	policyKey = 1
	inlineKey = 2
	shadowKey = 3
	// apiKeySpace identifies API keys in the limits store. It has no buckets.
	apiKeySpace       = 4
	inFlightKey       = 5
	shadowInFlightKey = 6
	redisKey          = 7
	// customerSpace identifies customer records in the limits store.
	customerSpace = 16
)

// keyPart is one compiled element of Policy.Key, such as "user|ip".
type keyPart struct {
	names       []string // alternative attributes; the first one present is used
	attrs       []Attribute
	folds       []fold
	credentials []bool // see IsCredentialName
	address     bool   // at least one alternative is an address
	apiKey      string // the alternative that is the attribute of Definition.APIKeys, or ""
}

// parseKeyParts compiles the elements of a key. Without folds, each spelling is a key of its own.
func parseKeyParts(key []string, attrs map[string]Attribute, folds bool) (all []keyPart) {
	for _, text := range key {
		p := keyPart{names: strings.Split(text, "|")}
		p.folds = make([]fold, len(p.names))
		for i, name := range p.names {
			kind := attrs[name]
			if folds {
				p.folds[i] = foldOf(name, kind)
			}
			p.attrs = append(p.attrs, kind)
			p.credentials = append(p.credentials, IsCredentialName(name))
			p.address = p.address || kind.isAddress()
		}
		all = append(all, p)
	}
	return all
}

// AppendKey appends the encoded key, which is hashed to form the ID of a group of buckets. The
// policy's name and each part of the key are prefixed with their length, so different keys never
// have the same encoding. Addresses are masked, routes and tiers are folded as in conditions, and
// other parts are used verbatim. It does not allocate if dst has enough capacity. p must belong to a Set.
//
// No attribute value is an error, because end users may control it. A long value is a key like any
// other, and all invalid values of a declared address share one key.
//
// On error, dst is returned unchanged and the error wraps ErrInvalid. The cases are:
//   - An attribute of the key is absent or empty. The error is a *MissingKeyError. An empty element
//     of Parts is valid.
//   - Key or Parts does not fit the number of key attributes. The error also wraps ErrMismatch.
//   - Key or Parts has an invalid address, or more than MaxKeyBytes in total, not counting secrets.
func (p *Policy) AppendKey(dst []byte, req *Request) ([]byte, error) {
	// Fast path: a single part that is not a declared address.
	if key := p.SoleKey(req); key != "" && len(key) <= MaxKeyBytes && len(p.parts) == 1 && !p.parts[0].address {
		dst = append(dst, p.space())
		dst = appendPart(dst, p.StoredName())
		dst = append(dst, 1)
		return p.parts[0].folds[0].appendPart(dst, key), nil
	}
	if err := p.checkKey(req); err != nil {
		return dst, err
	}
	return p.appendKey(dst, p.space(), req, nil)
}

// HasAPIKey reports whether a part of the key can be an API key that the policies verify. p must
// belong to a Set.
func (p *Policy) HasAPIKey() bool {
	return slices.ContainsFunc(p.parts, func(part keyPart) bool { return part.apiKey != "" })
}

// AppendKeyWithScheme is like AppendKey, but spells an API key as scheme followed by its KeyOf, however
// the request spells it.
func (p *Policy) AppendKeyWithScheme(dst []byte, req *Request, scheme string) ([]byte, error) {
	if err := p.checkKey(req); err != nil {
		return dst, err
	}
	return p.appendKey(dst, p.space(), req, &scheme)
}

// markAPIKey marks the parts of the key that can be an API key. The variants of p share them.
func (p *Policy) markAPIKey(keys *APIKeys) {
	for i := range p.parts {
		if keys != nil && !keys.Shadow && slices.Contains(p.parts[i].names, keys.Attribute) {
			p.parts[i].apiKey = keys.Attribute
		}
	}
}

// SoleKey returns a Request.Key that selects the same bucket as req, or "" if there is no safe
// equivalent. p must belong to a Set.
func (p *Policy) SoleKey(req *Request) string {
	switch {
	case len(req.Parts) == 1:
		return req.Parts[0]
	case req.Parts != nil:
		return ""
	case req.Key != "" || len(p.parts) != 1 || p.parts[0].address:
		// An invalid address has a bucket as an attribute, but is an error as a Key.
		return req.Key
	}
	return req.Attribute(p.parts[0].names[0])
}

func (p *Policy) space() byte {
	switch p.kind {
	case shadowInFlightPart:
		return shadowInFlightKey
	case inFlightPart:
		return inFlightKey
	case shadowPart:
		return shadowKey
	}
	return policyKey
}

// AppendInlineKey is like AppendKey for a request with an inline limit. Inline limits have their
// own key space.
//
// p is the policy that the request names, or nil if it does not exist. In that case the key is
// Parts or else Key, attributes are ignored, and the name may be any 1 to MaxNameBytes bytes. The
// limit is not part of the key, although a node derives one bucket for each period from it.
func AppendInlineKey(dst []byte, p *Policy, req *Request) ([]byte, error) {
	if p != nil {
		if err := p.checkKey(req); err != nil {
			return dst, err
		}
		return p.appendKey(dst, inlineKey, req, nil)
	}
	if err := checkInlineKey(req); err != nil {
		return dst, err
	}
	dst = append(dst, inlineKey)
	dst = appendPart(dst, req.Policy)
	parts := req.Parts
	if parts == nil {
		parts = []string{req.Key}
	}
	dst = binary.AppendUvarint(dst, uint64(len(parts)))
	for _, part := range parts {
		dst = appendPart(dst, part)
	}
	return dst, nil
}

// FormerKeys returns the encodings that AppendKey may have produced for an explicit key under a
// policy that has been deleted. It is no longer known whether the parts were addresses, so there
// are two candidates if that makes a difference.
func FormerKeys(req *Request) (all [][]byte) {
	parts := req.Parts
	if parts == nil && req.Key != "" {
		parts = []string{req.Key}
	}
	key := func(parts []string) []byte {
		b := appendPart([]byte{policyKey}, req.Policy)
		b = binary.AppendUvarint(b, uint64(len(parts)))
		for _, part := range parts {
			b = appendPart(b, part)
		}
		return b
	}
	addresses := slices.Clone(parts)
	for i, part := range parts {
		if b, err := (Attribute{IPv4: 32}).appendAddress(nil, part); err == nil {
			addresses[i] = string(b)
		}
	}
	all = append(all, key(parts))
	if !slices.Equal(addresses, parts) {
		all = append(all, key(addresses))
	}
	return all
}

// AllKeys takes a key from AppendKey or FormerKeys, and returns its encoding in the key spaces of
// enforced, shadow and inline limits.
func AllKeys(key []byte) (all [][]byte) {
	for _, space := range []byte{policyKey, shadowKey, inlineKey} {
		other := slices.Clone(key)
		other[0] = space
		all = append(all, other)
	}
	return all
}

// OtherPart builds a request whose key is the value of a later alternative, such as ip in
// "user|ip". ok is false unless the key has one part, attribute is one of its later alternatives,
// and value is valid for it.
func (p *Policy) OtherPart(attribute, value string) (req Request, ok bool) {
	if len(p.parts) != 1 {
		return req, false
	}
	at := slices.Index(p.parts[0].names, attribute)
	if at < 1 {
		return req, false
	}
	if kind := p.parts[0].attrs[at]; kind.isAddress() {
		if _, err := kind.appendAddress(nil, value); err != nil { // all invalid addresses share one key
			return req, false
		}
	}
	return Request{Policy: p.Name, Attributes: map[string]string{attribute: value}}, true
}

// appendKey appends a key that has passed checkKey. Parts that use a later alternative are recorded
// in a suffix, so that the user "192.0.2.1" and the address 192.0.2.1 have different keys. If
// scheme is not nil, it replaces the scheme of an API key.
func (p *Policy) appendKey(dst []byte, space byte, req *Request, scheme *string) ([]byte, error) {
	start := len(dst)
	dst = append(dst, space)
	dst = appendPart(dst, p.StoredName())
	dst = binary.AppendUvarint(dst, uint64(len(p.parts)))
	others := make([]byte, 0, 2*MaxKeyParts)
	for i := range p.parts {
		value, alt := p.keyValue(req, i)
		if alt > 0 {
			others = append(others, byte(i), byte(alt))
		}
		if kind := p.parts[i].attrs[alt]; kind.isAddress() {
			var buf [64]byte
			b, err := kind.appendTo(buf[:0], value, req.hasKey())
			if err != nil {
				return dst[:start], fmt.Errorf("%w: policy %s %s: %s: %w",
					ErrInvalid, quoted(p.Name), p.keyedBy(), p.parts[i].names[alt], err)
			}
			dst = append(binary.AppendUvarint(dst, uint64(len(b))), b...)
			continue
		}
		if scheme != nil && p.parts[i].names[alt] == p.parts[i].apiKey {
			value = KeyOf(value)
			dst = append(append(binary.AppendUvarint(dst, uint64(len(*scheme)+len(value))), *scheme...), value...)
			continue
		}
		dst = p.parts[i].folds[alt].appendPart(dst, value)
	}
	return append(dst, others...), nil
}

func appendPart(dst []byte, part string) []byte {
	return append(binary.AppendUvarint(dst, uint64(len(part))), part...)
}

// keyValue returns the value of part i of the key, or "" if it is absent, and the index of the
// alternative that supplied it.
func (p *Policy) keyValue(req *Request, i int) (value string, alt int) {
	switch {
	case req.Parts != nil:
		if i < len(req.Parts) {
			value = req.Parts[i]
		}
		return value, 0
	case req.Key != "":
		return req.Key, 0
	}
	for alt, name := range p.parts[i].names {
		if value := req.Attribute(name); value != "" {
			return value, alt
		}
	}
	return "", 0
}

// value returns an attribute of req, falling back to the corresponding part of an explicit key. p
// may be nil.
func (p *Policy) value(req *Request, name string) string {
	if value := req.Attribute(name); value != "" || p == nil || !req.hasKey() {
		return value
	}
	for i := range p.parts {
		if p.parts[i].names[0] == name {
			value, _ := p.keyValue(req, i)
			return value
		}
	}
	return ""
}

// HasSecret reports whether a part of the key is a secret. p must belong to a Set.
func (p *Policy) HasSecret() bool {
	return slices.ContainsFunc(p.parts, func(part keyPart) bool {
		return slices.ContainsFunc(part.attrs, func(a Attribute) bool { return a.Hash })
	})
}

// Besides converts a request that names p into the request that the policies linked by With see. An
// explicit key is only meaningful to p, so it is turned into attributes.
func (p *Policy) Besides(req *Request) Request {
	other := *req
	other.Policy = ""
	other.Key = ""
	other.Parts = nil
	if !req.hasKey() {
		return other
	}
	other.Attributes = make(map[string]string, len(req.Attributes)+len(p.parts))
	maps.Copy(other.Attributes, req.Attributes)
	if req.User != nil {
		req.User.setAttributes(other.Attributes)
		other.User = nil
	}
	p.EachPart(req, func(name, value string) { other.Attributes[name] = value })
	return other
}

// EachPart calls do with the attribute name and value of each non-empty part of an explicit key. p
// must belong to a Set.
func (p *Policy) EachPart(req *Request, do func(name, value string)) {
	for i := range p.parts {
		if value, alt := p.keyValue(req, i); value != "" {
			do(p.parts[i].names[alt], value)
		}
	}
}

func (p *Policy) checkKey(req *Request) error {
	switch {
	case req.Parts != nil:
		if len(req.Parts) != len(p.parts) {
			return mismatch{fmt.Errorf("%w: policy %s %s: want %d parts, not %d",
				ErrInvalid, quoted(p.Name), p.keyedBy(), len(p.parts), len(req.Parts))}
		}
	case req.Key != "":
		switch len(p.parts) {
		case 1:
		case 0:
			return mismatch{fmt.Errorf("%w: policy %s %s: %s", ErrInvalid, quoted(p.Name), p.keyedBy(), noKeyWanted)}
		default:
			return mismatch{fmt.Errorf("%w: policy %s %s: %s", ErrInvalid, quoted(p.Name), p.keyedBy(), partsWanted)}
		}
	default:
		for i := range p.parts {
			if value, _ := p.keyValue(req, i); value == "" {
				keyedBy := p.keyedBy() + ignoredAttributeNote(req, p.parts[i].names)
				return &MissingKeyError{p.parts[i].names, fmt.Errorf("%w: policy %s %s: attribute %s%s",
					ErrInvalid, quoted(p.Name), keyedBy, quotedAll(p.parts[i].names), absentOrEmpty)}
			}
		}
		return nil
	}
	size := 0
	for i := range p.parts {
		if value, alt := p.keyValue(req, i); !p.parts[i].attrs[alt].Hash {
			size += len(value)
		}
	}
	return checkKeyBytes(size)
}

// checkInlineKey validates the key of a request that names no known policy.
func checkInlineKey(req *Request) error {
	switch {
	case req.Policy == "" || len(req.Policy) > MaxNameBytes:
		return fmt.Errorf("%w: a policy name of %d bytes, want 1 to %d: it is the key's namespace",
			ErrInvalid, len(req.Policy), MaxNameBytes)
	case req.Parts == nil && req.Key == "":
		return fmt.Errorf("%w: no key: %s is not a known policy, so the key cannot be built from attributes: "+
			"set key or parts",
			ErrInvalid, quoted(req.Policy))
	case len(req.Parts) > MaxKeyParts:
		return fmt.Errorf("%w: key of %d parts, want at most %d", ErrInvalid, len(req.Parts), MaxKeyParts)
	}
	size := len(req.Key)
	if req.Parts != nil {
		size = 0
	}
	for _, part := range req.Parts {
		size += len(part)
	}
	return checkKeyBytes(size)
}

func checkKeyBytes(size int) error {
	if size > MaxKeyBytes {
		return fmt.Errorf("%w: key of %d bytes, want at most %d: hash longer keys before you send them",
			ErrInvalid, size, MaxKeyBytes)
	}
	return nil
}

// keyedBy describes the policy's key for an error message.
func (p *Policy) keyedBy() string {
	if len(p.Key) == 0 {
		return "has no key"
	}
	return "is keyed by " + listed(p.Key)
}

// quotedAll quotes names and joins them with "or".
func quotedAll(names []string) string {
	all := make([]string, len(names))
	for i, name := range names {
		all[i] = strconv.Quote(name)
	}
	return strings.Join(all, " or ")
}

// Attribute configures how an attribute's values become parts of keys. The zero Attribute uses them
// verbatim, except that addresses under a name such as ip (see IsAddressName) count by /32 and /64.
type Attribute struct {
	// IPv4 and IPv6 are prefix lengths, 1 to 32 and 1 to 128. Setting either declares the values to
	// be IP addresses, and clients with the same prefix share a bucket. If only one is set, IPv4
	// defaults to 32 and IPv6 to 64, because one IPv6 client usually controls a whole /64.
	// IPv4-mapped IPv6 addresses count as IPv4, and zones are ignored. So that clients behind NAT64
	// do not share a prefix, an address in 64:ff9b::/96 counts as IPv4 too, unless IPv6 is 128.
	IPv4, IPv6 int
	// Hash marks the values as secrets, which are never shown or stored. An address is masked first.
	Hash bool
}

func (a Attribute) isAddress() bool { return a.IPv4 != 0 || a.IPv6 != 0 }

// problem describes what is wrong with a, or returns "".
func (a Attribute) problem() string {
	switch {
	case a.IPv4 < 0 || a.IPv4 > 32:
		return fmt.Sprintf("ipv4 is %d, want 1 to 32 bits", a.IPv4)
	case a.IPv6 < 0 || a.IPv6 > 128:
		return fmt.Sprintf("ipv6 is %d, want 1 to 128 bits", a.IPv6)
	}
	return ""
}

// appendAddress appends an address, masked to the attribute's prefix length. It also accepts its
// own output, such as 10.1.2.0/24.
func (a Attribute) appendAddress(dst []byte, value string) ([]byte, error) {
	addr, err := netip.ParseAddr(value)
	if err != nil {
		network, prefixErr := netip.ParsePrefix(value)
		if prefixErr != nil {
			return dst, fmt.Errorf("%s is not an IP address", a.quote(value))
		}
		if addr = network.Addr(); network.Bits() != a.bits(addr) {
			return dst, fmt.Errorf("%s has a prefix length of %d, but this attribute uses %d",
				a.quote(value), network.Bits(), a.bits(addr))
		}
	} else {
		addr = a.untranslated(addr)
	}
	addr = addr.Unmap().WithZone("")
	bits := a.bits(addr)
	if bits == addr.BitLen() {
		return addr.AppendTo(dst), nil
	}
	return netip.PrefixFrom(addr, bits).Masked().AppendTo(dst), nil
}

// quote formats a value for an error message.
func (a Attribute) quote(value string) string {
	if a.Hash {
		return "a secret"
	}
	return quoted(value)
}

// nat64 is the well-known prefix of RFC 6052. The last 32 bits of its addresses are an IPv4 address.
var nat64 = netip.MustParsePrefix("64:ff9b::/96")

// untranslated returns the IPv4 address of a client behind NAT64 if a mask would cut it, and otherwise addr.
func (a Attribute) untranslated(addr netip.Addr) netip.Addr {
	if a.IPv6 == 128 || !nat64.Contains(addr) {
		return addr
	}
	bytes := addr.As16()
	return netip.AddrFrom4([4]byte(bytes[12:]))
}

// appendTo appends an address as part of a key. strict is set for an explicit key, in which an
// invalid address is an error.
func (a Attribute) appendTo(dst []byte, value string, strict bool) ([]byte, error) {
	if strict {
		return a.appendAddress(dst, value)
	}
	return a.appendLenient(dst, value), nil
}

// appendLenient is like appendAddress for a value that a client may have chosen, and never fails.
// Gateways that mask addresses send networks; a network wider than the attribute's prefix is kept
// as it is. An invalid address appends nothing, so that all invalid addresses share one key.
func (a Attribute) appendLenient(dst []byte, value string) []byte {
	if strings.IndexByte(value, ':') < 0 && strings.IndexByte(value, '/') < 0 {
		if addr, _ := netip.ParseAddr(value); addr.Is4() && a.bits(addr) == 32 {
			return append(dst, value...) // it has only one spelling
		}
	}
	client, ok := parseClientAddress(value)
	if !ok {
		return dst
	}
	if client.IsSingleIP() {
		addr := a.untranslated(client.Addr())
		client = netip.PrefixFrom(addr, addr.BitLen())
	}
	bits := min(a.bits(client.Addr()), client.Bits())
	if bits == client.Addr().BitLen() {
		return client.Addr().AppendTo(dst)
	}
	return netip.PrefixFrom(client.Addr(), bits).Masked().AppendTo(dst)
}

// bits returns the prefix length that applies to addr.
func (a Attribute) bits(addr netip.Addr) int {
	switch {
	case addr.Is4() && a.IPv4 != 0:
		return a.IPv4
	case addr.Is4():
		return 32
	case a.IPv6 != 0:
		return a.IPv6
	}
	return 64
}
