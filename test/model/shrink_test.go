package model

import (
	"errors"
	"reflect"
	"slices"
	"strings"
)

// shrink reduces a failing sequence until deleting any step, or clearing any field, makes it pass.
// It works on the sequence and not on the generator's random bits, because there every edit of the
// policies changes the meaning of all later draws.
func (h *harness) shrink(seq sequence, failure outcome) (sequence, error) {
	seq.Steps = seq.Steps[:failure.steps]
	accept := func(candidate sequence) bool {
		o := h.run(candidate)
		if o.err == nil || errors.Is(o.err, errInvalidSequence) {
			return false
		}
		seq, failure = candidate, o
		return true
	}
	for progress := true; progress; {
		progress = false
		for size := max(len(seq.Steps)/2, 1); size > 0; size /= 2 {
			for i := len(seq.Steps) - size; i >= 0; i -= size {
				candidate := seq
				candidate.Steps = slices.Delete(slices.Clone(seq.Steps), i, i+size)
				progress = accept(candidate) || progress
			}
		}
		for i := 0; ; i++ {
			candidates := simplifications(reflect.ValueOf(seq))
			if i >= len(candidates) {
				break
			}
			if accept(candidates[i].Interface().(sequence)) {
				progress, i = true, i-1
			}
		}
	}
	return seq, failure.err
}

// essential are the fields that are never cleared. Without them the sequence would be malformed.
var essential = strings.Fields(
	"Target Policy Name Unit Key User Address Model Of Label To Rate Sliding Quota InFlight Requests Tokens Time Gap")

// simplifications returns copies of v in which one field is cleared or one element is deleted.
func simplifications(v reflect.Value) (all []reflect.Value) {
	switch v.Kind() {
	case reflect.Interface:
		return simplifications(v.Elem())
	case reflect.Struct:
		for i := range v.NumField() {
			field := v.Field(i)
			if field.IsZero() || slices.Contains(essential, v.Type().Field(i).Name) {
				continue
			}
			values := simplifications(field)
			if k := field.Kind(); k != reflect.Struct && k != reflect.Slice {
				values = append(values, reflect.Zero(field.Type()))
			}
			for _, value := range values {
				c := reflect.New(v.Type()).Elem()
				c.Set(v)
				c.Field(i).Set(value)
				all = append(all, c)
			}
		}
	case reflect.Slice:
		clone := func(v reflect.Value) reflect.Value { return reflect.AppendSlice(reflect.Zero(v.Type()), v) }
		for i := range v.Len() {
			if v.Len() > 1 && v.Index(i).Kind() != reflect.Interface { // steps are deleted in shrink
				all = append(all, reflect.AppendSlice(clone(v.Slice(0, i)), v.Slice(i+1, v.Len())))
			}
			for _, value := range simplifications(v.Index(i)) {
				c := clone(v)
				c.Index(i).Set(value)
				all = append(all, c)
			}
		}
	}
	return all
}
