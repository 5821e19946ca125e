package weblog

import (
	"errors"
	"strings"
)

var (
	errNoFields = errors.New("no preceding #Fields line, which the W3C extended format requires")
	errColumns  = errors.New("fewer fields than the preceding #Fields line declares")
)

// w3c parses the W3C extended format of IIS, CloudFront and others. A #Fields directive declares
// the columns of the lines after it.
type w3c struct {
	fields []fieldRef // kind is numFieldKinds if the column is ignored
	date   string     // from #Date, for lines without a date
}

func newW3C() parser { return new(w3c).parse }

func (w *w3c) parse(line string, s *record) error {
	if strings.HasPrefix(line, "#") {
		return w.parseDirective(line)
	}
	if w.fields == nil {
		return errNoFields
	}
	var v values
	tabs := strings.Contains(line, "\t")
	for i, ref := range w.fields {
		field, rest, more := cutField(line, tabs)
		if !more && i < len(w.fields)-1 {
			return errColumns
		}
		line = rest
		if ref.kind < numFieldKinds {
			v.set(ref, field)
		}
	}
	if strings.Count(line, " ")+strings.Count(line, "\t")+2 >= len(w.fields) && line != "" && len(w.fields) > 3 {
		return errJoined // enough is left for another line
	}
	if v.text[fieldDate] == "" {
		v.text[fieldDate] = w.date
	}
	if agent := v.text[fieldAgent]; tabs {
		v.text[fieldAgent] = percentDecode(agent)
	} else { // IIS writes + for a space
		v.text[fieldAgent] = strings.ReplaceAll(agent, "+", " ")
	}
	return v.fill(s)
}

// parseDirective parses a line such as "#Fields: date time c-ip".
func (w *w3c) parseDirective(line string) error {
	name, value, _ := strings.Cut(line, ":")
	switch strings.ToLower(name) {
	case "#fields":
		w.fields = nil
		for name := range strings.FieldsSeq(value) {
			ref, ok := fieldsByName[string(appendName(nil, name))]
			if !ok {
				ref.kind = numFieldKinds
			}
			w.fields = append(w.fields, ref)
		}
	case "#date":
		w.date, _, _ = strings.Cut(strings.TrimSpace(value), " ")
	case "#software", "#version", "#start-date", "#end-date", "#remark", "#sitename", "#system":
	default:
		return errNoFields
	}
	return errNoRequest
}

// cutField cuts the first field off line. The field ends at a tab if tabs is set, and otherwise at
// an unquoted space.
func cutField(line string, tabs bool) (field, rest string, more bool) {
	if tabs {
		return strings.Cut(line, "\t")
	}
	if after, ok := strings.CutPrefix(line, `"`); ok {
		if field, rest, ok := strings.Cut(after, `"`); ok {
			rest, more = strings.CutPrefix(rest, " ")
			return field, rest, more
		}
	}
	return strings.Cut(line, " ")
}
