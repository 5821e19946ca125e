package web

import (
	"encoding/json"
	"fmt"
	"maps"
	"net/netip"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"sync"

	"github.com/drossel-dev/drossel/bucket/policy"
	"github.com/drossel-dev/drossel/bucket/policy/yamltext"
	"github.com/drossel-dev/drossel/transport/headers"
	"github.com/drossel-dev/drossel/transport/internal/nested"
)

// fields maps the JSON names of a struct to the index sequences of its fields.
type fields map[string][]int

var fieldsByType sync.Map

// fieldsOf returns the fields of a struct type, as Decode describes them.
func fieldsOf(t reflect.Type) fields {
	if known, ok := fieldsByType.Load(t); ok {
		return known.(fields)
	}
	known := fields{}
	for f := range t.Fields() {
		if name, _, _ := strings.Cut(f.Tag.Get("json"), ","); name != "" {
			known[name] = f.Index
		} else if f.Anonymous {
			only := strings.Fields(f.Tag.Get("only"))
			for name, index := range fieldsOf(f.Type) {
				if len(only) == 0 || slices.Contains(only, name) {
					known[name] = slices.Concat(f.Index, index)
				}
			}
		}
	}
	fieldsByType.Store(t, known)
	return known
}

// suggest returns a hint for an unknown name: the closest known one, or else all of them.
func (f fields) suggest(name string) string {
	names := slices.Sorted(maps.Keys(f))
	if best := yamltext.Suggestion(strings.ToLower(name), names); best != "" {
		return "did you mean " + strconv.Quote(best) + "?"
	}
	return "known fields: " + strings.Join(names, ", ")
}

// object reads an object into a struct, and reports whether it was not null. path names the object in
// errors, and is empty at the top level.
func (p parser) object(path string, into reflect.Value) (bool, error) {
	known := fieldsOf(into.Type())
	return p.members(path, func(name string) error {
		index, ok := known[name]
		if !ok {
			return fmt.Errorf("unknown field %s, %s", quoted(joinPath(path, name)), known.suggest(name))
		}
		return p.field(joinPath(path, name), into.FieldByIndex(index))
	})
}

// A Decimal is a number or a string as it is written, so that nothing is rounded.
type Decimal string

// field reads a value into the field of a struct. Only a pointer, a slice or a map tells a zero value from
// one that is null or absent.
func (p parser) field(path string, field reflect.Value) (err error) {
	switch into := field.Addr().Interface().(type) {
	case *string:
		*into, err = orZero(p.text(path))
	case **string:
		*into, err = p.text(path)
	case *bool:
		*into, err = orZero(p.boolean(path))
	case **bool:
		*into, err = p.boolean(path)
	case *int64:
		*into, err = orZero(p.int64(path))
	case **int64:
		*into, err = p.int64(path)
	case **int:
		var n *int64
		if n, err = p.integer(path, 32); n != nil {
			*into = new(int(*n))
		}
	case *Decimal:
		*into, err = p.decimal(path)
	case *map[string]string:
		*into, err = objectMap(p, path, parser.text)
	case *map[string]int64:
		*into, err = objectMap(p, path, parser.int64)
	case *json.RawMessage:
		*into, err = p.raw()
	case *[]json.RawMessage:
		*into, err = p.array(path, maxElements(path))
	case *[]string:
		*into, err = elements(p, path, func(v json.RawMessage) (string, error) { return orZero(textOf(v, path)) })
	case *[]*string:
		*into, err = elements(p, path, func(v json.RawMessage) (*string, error) { return textOf(v, path) })
	case *[]netip.Prefix:
		*into, err = p.networks(path)
	case *[]headers.Style:
		*into, err = readStyles(p, path)
	case *nested.Summary:
		*into, err = readOuter(p, path)
	default: // a pointer to a struct
		inner := reflect.New(field.Type().Elem())
		var present bool
		if present, err = p.object(path, inner.Elem()); present {
			field.Set(inner)
		}
	}
	return err
}

func orZero[T any](p *T, err error) (T, error) { return value(p), err }

// maxElements returns the greatest length of the array at path.
func maxElements(path string) int {
	if path == "parts" {
		return policy.MaxKeyParts
	}
	return MaxBatch
}

// elements reads an array, and converts each of its elements. It returns nil for null.
func elements[T any](p parser, path string, convert func(json.RawMessage) (T, error)) ([]T, error) {
	items, err := p.array(path, maxElements(path))
	if items == nil {
		return nil, err
	}
	all := make([]T, len(items))
	for i := 0; i < len(items) && err == nil; i++ {
		all[i], err = convert(items[i])
	}
	return all, err
}
