package main

import (
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/agnivade/levenshtein"
	"golang.org/x/text/unicode/norm"

	"github.com/drossel-dev/drossel/cmd/internal/sheet"
)

// importColumns are those that there may be beside key2 and so on.
var importColumns = []string{"policy", "key", "tier", "rate", "burst", "quota", "name", "limits", "unlimited", "remove"}

// meant are names that look like those of other columns than they mean; "" is a column of somebody's own.
var meant = map[string]string{"date": "", "limit": "rate"}

// columnName returns a name as importColumns has it: people write "Key", "KEY 2" and "key_2".
func columnName(text string) string {
	return strings.NewReplacer(" ", "", "_", "", "-", "", "\u00a0", "").Replace(strings.ToLower(text))
}

// isColumn says whether a column is read.
func isColumn(text string) bool {
	name := columnName(text)
	return slices.Contains(importColumns, name) || partOf(name) > 1
}

// partOf returns which part of the key a column is, from 1, or 0.
func partOf(name string) int {
	if name == "key" {
		return 1
	}
	number, ok := strings.CutPrefix(name, "key")
	if part, err := strconv.Atoi(number); ok && err == nil && part >= 2 && keyColumn(part) == name {
		return part
	}
	return 0
}

// keyColumn is the column of a part of the key, from 1.
func keyColumn(part int) string {
	if part == 1 {
		return "key"
	}
	return fmt.Sprint("key", part)
}

// importFile is what is known of a file from the line that names its columns.
type importFile struct {
	policy  string   // of all lines; "" if there is a column for it
	only    bool     // limits replace all that a key has
	columns []string // by their places; "" for one that is not read
	ignored []string // names of these
}

// newImportFile checks the names of the columns.
func newImportFile(names []string, policy string, only bool) (*importFile, error) {
	f := &importFile{policy: policy, only: only, columns: make([]string, len(names))}
	for i, text := range names {
		name := columnName(text)
		if isColumn(text) {
			if slices.Contains(f.columns, name) {
				return nil, fmt.Errorf("column %q appears twice", text)
			}
			f.columns[i] = name
			continue
		}
		if near := misspelt(name); near != "" {
			return nil, fmt.Errorf("unknown column %q: did you mean %q? If it is unrelated, rename it", text, near)
		}
		f.ignored = append(f.ignored, strconv.Quote(text))
	}
	for _, name := range f.columns {
		if part := partOf(name); part > 1 && !slices.Contains(f.columns, keyColumn(part-1)) {
			return nil, fmt.Errorf("column %q needs a column %q: number the parts of the key consecutively", name, keyColumn(part-1))
		}
	}
	switch has := slices.Contains(f.columns, "policy"); {
	case policy == "" && !has:
		return nil, errors.New("no column policy: add it, or use --policy")
	case policy != "" && has:
		return nil, errors.New("the column policy conflicts with --policy: remove one of them")
	}
	return f, nil
}

// misspelt returns the column that a name may have been meant as, or "".
func misspelt(name string) string {
	if known, ok := meant[name]; ok {
		return known
	}
	for _, known := range importColumns {
		letters := func(text string) string { return string(slices.Sorted(slices.Values([]byte(text)))) }
		if d := levenshtein.ComputeDistance(name, known); d == 1 && len(name) > 2 || d == 2 && letters(name) == letters(known) {
			return known
		}
	}
	return ""
}

// importLine is one line, as it is sent.
type importLine struct {
	line     int
	composed bool            // a part of the key is in another Unicode form than in the file
	Policy   string          `json:"policy"`
	Parts    []string        `json:"parts"`
	Limits   json.RawMessage `json:"limits"`
}

// A namingError is a failure of a limitNamer. It ends the import, because the line is not at fault.
type namingError struct{ error }

// read parses one line.
func (f *importFile) read(row sheet.Row, nameOf limitNamer) (l importLine, err error) {
	l = importLine{line: row.Line, Policy: f.policy, Parts: []string{}}
	values, err := f.values(row.Values)
	if err != nil {
		return l, err
	}
	if name, ok := values["policy"]; ok {
		l.Policy = name
	}
	for i := 1; ; i++ {
		part, ok := values[keyColumn(i)]
		if !ok {
			break
		}
		if err := wrongKey(part); err != "" {
			return l, fmt.Errorf("%s %s", keyColumn(i), err)
		}
		composed := composedForm(part)
		l.composed = l.composed || composed != part
		l.Parts = append(l.Parts, composed)
	}
	said := map[string]bool{}
	for _, name := range []string{"unlimited", "remove"} {
		switch strings.ToLower(values[name]) {
		case "", "false", "no":
		case "true", "yes":
			said[name] = true
		default:
			return l, fmt.Errorf("%s is %q, want true or an empty cell", name, values[name])
		}
	}
	k := keyLimits{
		tier: values["tier"], rate: values["rate"], burst: values["burst"], quota: values["quota"], name: values["name"],
		limits: values["limits"], unlimited: said["unlimited"],
	}
	if said["remove"] {
		if k != (keyLimits{}) {
			return l, errors.New("remove cannot be combined with other values")
		}
		l.Limits = json.RawMessage("null")
		return l, nil
	}
	k.keepOthers = !f.only
	if k, err = k.named(l.Policy, nameOf); err != nil {
		return l, namingError{err}
	}
	l.Limits, err = k.json()
	return l, err
}

// values returns the values of a row by their columns.
func (f *importFile) values(row []string) (map[string]string, error) {
	values := make(map[string]string, len(f.columns))
	for i, name := range f.columns {
		if i >= len(row) {
			values[name] = ""
			continue
		}
		switch value := row[i]; {
		case name == "":
		case !utf8.ValidString(value):
			return nil, fmt.Errorf("%s is not UTF-8: save the file as CSV UTF-8", name)
		case strings.Contains(value, "\n") && name != "limits":
			return nil, fmt.Errorf("%s spans %d lines: is a closing quote missing?", name, 1+strings.Count(value, "\n"))
		default:
			values[name] = value
		}
	}
	if more := len(row) - len(f.columns); more > 0 {
		return nil, fmt.Errorf("%d values, want %d: put values that contain a separator in quotes", len(row), len(f.columns))
	}
	return values, nil
}

// wrongKey says what is wrong with a part of a key, or "".
func wrongKey(part string) string {
	if part == "" {
		return "is empty"
	}
	for _, r := range part {
		switch {
		case unicode.IsControl(r), r == '\ufeff', r == '\u200b', r == '\u2060':
			return fmt.Sprintf("contains the invisible character %U: retype it", r)
		}
	}
	return ""
}

// composedForm returns a text with each accent and its letter as one character. macOS stores names of files with accents of their own; keyboards
// and programs send the composed form, and keys are compared byte by byte. Other texts stay as they are.
func composedForm(text string) string {
	if norm.NFD.IsNormalString(text) {
		return norm.NFC.String(text)
	}
	return text
}
