package web

import (
	"encoding/json"
	"fmt"
	"maps"
	"math/big"
	"slices"
	"strconv"
	"strings"

	"github.com/drossel-dev/drossel/bucket/policy/yamltext"
)

// A parser strictly decodes JSON that has already been validated. Its recursion is bounded by the
// Go types that it decodes into, however deeply the body nests, because an unknown field is
// rejected before its value is read.
//
// encoding/json is not strict enough: it matches field names case-insensitively, lets the last
// duplicate win, and parses unknown fields.
type parser struct{ tokens *tokenizer }

func newParser(raw []byte) parser { return parser{&tokenizer{raw}} }

// fields maps each field name of an object to the function that decodes the field into a T.
type fields[T any] map[string]func(p parser, path string, into *T) error

// object reads an object into a new T. It returns nil for null. path names the object in errors,
// and is empty at the top level.
func object[T any](p parser, path string, known fields[T]) (*T, error) {
	into := new(T)
	present, err := p.members(path, func(name string) error {
		read, ok := known[name]
		if !ok {
			return fmt.Errorf("unknown field %s, %s", quoted(joinPath(path, name)), suggestField(name, known))
		}
		return read(p, joinPath(path, name), into)
	})
	if err != nil || !present {
		return nil, err
	}
	return into, nil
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
	tok, err := p.tokens.Token()
	switch {
	case err != nil:
		return false, err
	case tok == nil:
		return false, nil
	case tok != json.Delim('{'):
		return false, typeError(path, "an object", tok)
	}
	seen := make(map[string]bool)
	for p.tokens.More() {
		tok, err := p.tokens.Token()
		if err != nil {
			return false, err
		}
		name, _ := tok.(string) // in valid JSON, a name is always a string
		if seen[name] {
			return false, fmt.Errorf("field %s is given twice", quoted(joinPath(path, name)))
		}
		seen[name] = true
		if err := member(name); err != nil {
			return false, err
		}
	}
	_, err = p.tokens.Token() // the closing brace
	return true, err
}

// array reads an array of at most limit raw values. It returns nil for null.
func (p parser) array(path string, limit int) ([]json.RawMessage, error) {
	tok, err := p.tokens.Token()
	switch {
	case err != nil:
		return nil, err
	case tok == nil:
		return nil, nil
	case tok != json.Delim('['):
		return nil, typeError(path, "an array", tok)
	}
	out := []json.RawMessage{}
	for p.tokens.More() {
		if len(out) == limit {
			return nil, fmt.Errorf("%s: want at most %d: send several batches", path, limit)
		}
		out = append(out, p.tokens.Value())
	}
	_, err = p.tokens.Token() // the closing bracket
	return out, err
}

// raw reads a value of any type without decoding it.
func (p parser) raw() (raw json.RawMessage, err error) {
	return p.tokens.Value(), nil
}

// suggestField returns a hint for an unknown field: the closest known name, or else all known
// names.
func suggestField[T any](name string, known fields[T]) string {
	names := slices.Sorted(maps.Keys(known))
	if best := yamltext.Suggestion(strings.ToLower(name), names); best != "" {
		return "did you mean " + strconv.Quote(best) + "?"
	}
	return "known fields: " + strings.Join(names, ", ")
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
	tok, err := p.tokens.Token()
	if s, ok := tok.(string); ok {
		return &s, err
	}
	return nil, nullOrTypeError(path, "a string", tok, err)
}

// boolean reads true or false. It returns nil for null.
func (p parser) boolean(path string) (*bool, error) {
	tok, err := p.tokens.Token()
	if b, ok := tok.(bool); ok {
		return &b, err
	}
	return nil, nullOrTypeError(path, "true or false", tok, err)
}

// integer reads an integer that fits in the given number of bits, and returns nil for null. It also
// accepts 3.0, 1e3 and numeric strings, which languages with floating-point numbers produce.
func (p parser) integer(path string, bits int) (*int64, error) {
	tok, err := p.tokens.Token()
	var digits string
	switch tok := tok.(type) {
	case json.Number:
		digits = normalizeNumber(tok.String())
	case string:
		digits = tok
	default:
		return nil, nullOrTypeError(path, "a whole number", tok, err)
	}
	n, err := strconv.ParseInt(digits, 10, bits)
	if err != nil || strconv.FormatInt(n, 10) != digits { // reject +5 and 007
		return nil, fmt.Errorf("%s: want a whole number from %d to %d, not %s", path,
			int64(-1)<<(bits-1), int64(1)<<(bits-1)-1, quoted(digits))
	}
	return &n, nil
}

// normalizeNumber rewrites a JSON number without fraction and exponent. It returns the number
// unchanged if it is not an integer, or is too long to be accepted anyway.
func normalizeNumber(number string) string {
	_, power, _ := strings.Cut(strings.ToLower(number), "e")
	if n, err := strconv.Atoi("0" + strings.TrimLeft(power, "+-")); err != nil || n > 40 || len(number) > 80 {
		return number
	}
	if n, ok := new(big.Rat).SetString(number); ok && n.IsInt() {
		return n.Num().String()
	}
	return number
}

// nullOrTypeError handles a token that does not have the wanted type. It returns err if that is
// set, nil for null, which means absent, and otherwise a type error.
func nullOrTypeError(path, want string, tok json.Token, err error) error {
	if err != nil || tok == nil {
		return err
	}
	return typeError(path, want, tok)
}

func typeError(path, want string, tok json.Token) error {
	var got string
	switch tok := tok.(type) {
	case json.Delim:
		got = map[json.Delim]string{'{': "an object", '[': "an array"}[tok]
	case string:
		got = "the string " + quoted(tok)
	case nil:
		got = "null"
	default:
		got = fmt.Sprint(tok)
	}
	if path == "" {
		return fmt.Errorf("want %s, not %s", want, got)
	}
	return fmt.Errorf("%s: want %s, not %s", path, want, got)
}
