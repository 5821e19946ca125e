package web

import (
	"bytes"
	"cmp"
	"encoding/json"
	"encoding/json/jsontext"
	"errors"
	"fmt"
	"io"
	"math/big"
	"net/netip"
	"reflect"
	"strconv"
	"strings"
	"sync"
	"unicode/utf8"

	"github.com/drossel-dev/drossel/bucket/policy"
	"github.com/drossel-dev/drossel/bucket/policy/yamltext"
)

// A parser strictly decodes a body. Unmarshal cannot take its place: an error must name the field
// and what it wants, and the items of a batch must fail separately.
type parser struct {
	tokens *jsontext.Decoder
	body   []byte
}

// allowDuplicates leaves duplicate names to parser.members, so that one in an item of a batch fails
// only that item.
var allowDuplicates = jsontext.AllowDuplicateNames(true)

var decoders = sync.Pool{New: func() any { return new(jsontext.Decoder) }}

// Decode decodes a body that consists of one object into the struct T. The error wraps policy.ErrInvalid,
// and names the field.
//
// The fields of T are those with a json tag, and those of its embedded structs. A tag such as
// only:"policy key" selects some of the latter. An array has at most MaxBatch elements, but the parts of
// a key at most policy.MaxKeyParts, and a list of networks a million.
func Decode[T any](body []byte) (*T, error) {
	p := parser{decoders.Get().(*jsontext.Decoder), body}
	defer decoders.Put(p.tokens)
	p.tokens.Reset(bytes.NewBuffer(body), allowDuplicates) // it reads a Buffer in place
	v := new(T)
	present, err := p.object("", reflect.ValueOf(v).Elem())
	if err == nil && !present {
		err = errors.New("want an object, not null")
	}
	if err == nil {
		// Nothing may follow the object.
		if _, err = p.tokens.ReadToken(); err == io.EOF {
			return v, nil
		}
	}
	// A syntax error anywhere in the body, or a second value, takes precedence.
	return nil, invalid(cmp.Or(validateJSON(body), err))
}

// invalid marks err as the caller's mistake.
func invalid(err error) error { return fmt.Errorf("%w: %w", policy.ErrInvalid, err) }

// validateJSON checks that body is exactly one JSON value and valid Unicode. Invalid text must not
// be replaced with U+FFFD, because different keys would then share a bucket.
func validateJSON(body []byte) error {
	switch {
	case jsontext.Value(body).IsValid(allowDuplicates):
		return nil
	case len(bytes.TrimSpace(body)) == 0:
		return errors.New("the body is empty: want a JSON object")
	case !utf8.Valid(body):
		return errors.New("the body is not UTF-8: use key_base64 for a binary key")
	}
	if syntax, ok := errors.AsType[*json.SyntaxError](json.Unmarshal(body, new(json.RawMessage))); ok {
		return fmt.Errorf("the body is not JSON: byte %d: %w", syntax.Offset, syntax)
	}
	// Of valid UTF-8, encoding/json accepts only unpaired surrogates that jsontext does not.
	_, err := jsontext.NewDecoder(bytes.NewBuffer(body), allowDuplicates).ReadValue()
	if syntax, ok := errors.AsType[*jsontext.SyntacticError](err); ok {
		at := syntax.ByteOffset
		return fmt.Errorf("byte %d: %.6s is an unpaired surrogate: use key_base64 for a binary key", at+1, body[at:])
	}
	return fmt.Errorf("the body is not JSON: %w", err)
}

// objectMap reads an object with arbitrary names. It returns nil for null.
func objectMap[V any](p parser, path string, read func(p parser, path string) (*V, error)) (map[string]V, error) {
	out := make(map[string]V)
	present, err := p.members(path, func(name string) error {
		v, err := read(p, joinPath(path, name))
		if err == nil && v != nil {
			out[name] = *v
		}
		return err
	})
	if err != nil || !present {
		return nil, err
	}
	return out, nil
}

// members reads an object and calls member to consume each value. It reports whether it found an
// object and not null.
func (p parser) members(path string, member func(name string) error) (bool, error) {
	if p.tokens.PeekKind() != '{' {
		return false, p.null(path, "an object")
	}
	seen := make(map[string]bool)
	return true, p.each(func() error {
		tok, err := p.tokens.ReadToken()
		if err != nil {
			return err
		}
		name := tok.String()
		if seen[name] {
			return fmt.Errorf("field %s is given twice", quoted(joinPath(path, name)))
		}
		seen[name] = true
		return member(name)
	})
}

// each reads the object or array that comes next, and calls element to consume each member or element.
func (p parser) each(element func() error) error {
	_, err := p.tokens.ReadToken()
	for err == nil && p.tokens.PeekKind() != '}' && p.tokens.PeekKind() != ']' {
		err = element()
	}
	if err == nil {
		_, err = p.tokens.ReadToken()
	}
	return err
}

// array reads an array of at most limit raw values. It returns nil for null.
func (p parser) array(path string, limit int) ([]json.RawMessage, error) {
	if p.tokens.PeekKind() != '[' {
		return nil, p.null(path, "an array")
	}
	out := []json.RawMessage{}
	err := p.each(func() error {
		raw, err := p.raw()
		if len(out) == limit {
			return fmt.Errorf("%s: want at most %d: send several batches", path, limit)
		}
		out = append(out, raw)
		return err
	})
	return out, err
}

// raw reads a value of any type without decoding it. The result is part of the body, because the
// decoder's own is valid only until its next call.
func (p parser) raw() (json.RawMessage, error) {
	v, err := p.tokens.ReadValue()
	end := int(p.tokens.InputOffset())
	return p.body[end-len(v) : end : end], err
}

// null reads a value that does not have the wanted type, which is an error unless it is null.
func (p parser) null(path, want string) error {
	v, err := p.tokens.ReadValue()
	if err != nil || v.Kind() == 'n' {
		return err
	}
	return typeError(path, want, v)
}

func joinPath(path, name string) string {
	if path == "" {
		return name
	}
	return path + "." + name
}

// quoted is short for yamltext.Quote.
func quoted(text string) string { return yamltext.Quote(text) }

// text reads a string. It returns nil for null.
func (p parser) text(path string) (*string, error) {
	v, err := p.tokens.ReadValue()
	if err != nil {
		return nil, err
	}
	return textOf(v, path)
}

// textOf is parser.text for a value that has already been read.
func textOf(v jsontext.Value, path string) (*string, error) {
	switch v.Kind() {
	case '"':
		return new(unquote(v)), nil
	case 'n':
		return nil, nil
	}
	return nil, typeError(path, "a string", v)
}

// unquote decodes a string that a decoder has validated.
func unquote(v jsontext.Value) string {
	text, _ := jsontext.AppendUnquote(make([]byte, 0, 64), v)
	return string(text)
}

// boolean reads true or false. It returns nil for null.
func (p parser) boolean(path string) (*bool, error) {
	kind := p.tokens.PeekKind()
	if kind != 't' && kind != 'f' {
		return nil, p.null(path, "true or false")
	}
	return new(kind == 't'), p.tokens.SkipValue()
}

// integer reads an integer that fits in the given number of bits, and returns nil for null. It also
// accepts 3.0, 1e3 and numeric strings, which languages with floating-point numbers produce.
func (p parser) integer(path string, bits int) (*int64, error) {
	kind := p.tokens.PeekKind()
	// '0' is the kind of every JSON number.
	if kind != '0' && kind != '"' {
		return nil, p.null(path, "a whole number")
	}
	tok, err := p.tokens.ReadToken()
	if err != nil {
		return nil, err
	}
	digits := tok.String()
	if kind == '0' {
		digits = normalizeNumber(digits)
	}
	n, err := strconv.ParseInt(digits, 10, bits)
	if err != nil || strconv.FormatInt(n, 10) != digits { // reject +5 and 007
		return nil, fmt.Errorf("%s: want a whole number from %d to %d, not %s", path,
			int64(-1)<<(bits-1), int64(1)<<(bits-1)-1, quoted(digits))
	}
	return &n, nil
}

func (p parser) int64(path string) (*int64, error) { return p.integer(path, 64) }

func (p parser) decimal(path string) (Decimal, error) {
	if kind := p.tokens.PeekKind(); kind != '0' && kind != '"' {
		return "", p.null(path, `an amount, such as "20"`)
	}
	tok, err := p.tokens.ReadToken()
	return Decimal(tok.String()), err
}

const maxNetworks = 1_000_000

// networks reads an array of addresses and networks. It refuses null, which must not empty a block list.
func (p parser) networks(path string) (all []netip.Prefix, err error) {
	if p.tokens.PeekKind() != '[' {
		v, err := p.raw()
		return nil, cmp.Or(err, typeError(path, "an array", v))
	}
	err = p.each(func() error {
		if len(all) == maxNetworks {
			return fmt.Errorf("%s: want at most %d", path, maxNetworks)
		}
		text, err := orZero(p.text(path))
		if err != nil {
			return err
		}
		network, err := ParseNetwork(text)
		if err != nil {
			return fmt.Errorf("%s[%d] is %s, want an address or a network", path, len(all), quoted(text))
		}
		all = append(all, network)
		return nil
	})
	return all, err
}

// ParseNetwork parses a network or a single address. The error wraps policy.ErrInvalid.
func ParseNetwork(text string) (netip.Prefix, error) {
	text = strings.TrimSpace(text)
	if addr, err := netip.ParseAddr(text); err == nil {
		return netip.PrefixFrom(addr, addr.BitLen()), nil
	}
	network, err := netip.ParsePrefix(text)
	if err != nil {
		return network, fmt.Errorf("%w: network is %s, want an address or a network, such as 203.0.113.7, "+
			"203.0.113.0/24 or 2001:db8::/64", policy.ErrInvalid, quoted(text))
	}
	return network, nil
}

// normalizeNumber rewrites a JSON number without fraction and exponent. It returns the number
// unchanged if it is not an integer, or is too long to be accepted anyway.
func normalizeNumber(number string) string {
	_, power, _ := strings.Cut(strings.ToLower(number), "e")
	// The bounds keep a number such as 1e999999999 from being expanded. The "0" covers a number
	// without an exponent.
	if n, err := strconv.Atoi("0" + strings.TrimLeft(power, "+-")); err != nil || n > 40 || len(number) > 80 {
		return number
	}
	if n, ok := new(big.Rat).SetString(number); ok && n.IsInt() {
		return n.Num().String()
	}
	return number
}

func typeError(path, want string, v jsontext.Value) error {
	var got string
	switch v.Kind() {
	case '{':
		got = "an object"
	case '[':
		got = "an array"
	case '"':
		got = "the string " + quoted(unquote(v))
	default:
		got = string(v)
	}
	if path == "" {
		return fmt.Errorf("want %s, not %s", want, got)
	}
	return fmt.Errorf("%s: want %s, not %s", path, want, got)
}
