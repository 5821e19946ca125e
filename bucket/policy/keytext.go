package policy

import (
	"strconv"
	"strings"
	"unicode/utf8"
)

// KeyText returns the key for people to read: its parts joined with "|". A part that is empty, that is not printable
// UTF-8, or that could be taken for more than one, is quoted as in Go; of an address it is what counts of it, and of a secret three
// dots. p may be nil, as in AppendInlineKey. It checks nothing: an absent part is shown as "".
func (p *Policy) KeyText(req *Request) string {
	if p == nil {
		return freeKeyText(req)
	}
	if p.parts == nil && len(p.Key) > 0 { // it is not one of a set
		c := *p
		c.parts, p = partsOf(p.Key, nil), &c
	}
	var text strings.Builder
	for i := range p.parts {
		if i > 0 {
			text.WriteByte('|')
		}
		value, of := p.part(req, i)
		text.WriteString(p.parts[i].kinds[of].text(value))
	}
	return text.String()
}

func freeKeyText(req *Request) string {
	parts := req.Parts
	if parts == nil && req.Key != "" {
		parts = []string{req.Key}
	}
	all := make([]string, len(parts))
	for i, part := range parts {
		all[i] = Attribute{}.text(part)
	}
	return strings.Join(all, "|")
}

// text is a value as people may see it.
func (a Attribute) text(value string) string {
	if a.isAddress() {
		if b := a.appendSent(nil, value); len(b) > 0 {
			return string(b)
		}
	}
	switch {
	case a.Hash:
		return "..."
	case plain(value):
		return value
	}
	return strconv.Quote(value)
}

// shown is a value of an attribute as a message may have it.
func (p *Policy) shown(name, value string) string {
	if p != nil && p.kinds[name].Hash {
		return "a secret"
	}
	return quoted(value)
}

// plain says whether a part of a key can be shown as it is.
func plain(part string) bool {
	if part == "" || !utf8.ValidString(part) {
		return false
	}
	for _, r := range part {
		if r == '|' || r == '"' || !strconv.IsPrint(r) {
			return false
		}
	}
	return true
}
