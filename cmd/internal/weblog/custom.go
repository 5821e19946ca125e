package weblog

import (
	"fmt"
	"regexp"
	"strings"
)

// A customFormat parses lines according to an nginx or Apache format string.
type customFormat struct {
	fields []customField
	end    string // literal text after the last field
}

// A customField is a variable in a format string.
type customField struct {
	before string   // literal text since the previous field
	name   string   // as spelled in the format string
	ref    fieldRef // kind is numFieldKinds if the field is ignored
}

// isFormatString reports whether the value of --format is a format string rather than a name.
func isFormatString(s string) bool { return strings.ContainsAny(s, "$%#") }

var (
	nginxVariable   = regexp.MustCompile(`\$\{?(\w+)\}?`)
	apacheDirective = regexp.MustCompile(`%[!\d,]*[<>]?(?:\{([^}]*)\})?(\^\w\w|[a-zA-Z%])`)
	directive       = regexp.MustCompile(`^(?i:log_?format|customlog)\s`)
	configString    = regexp.MustCompile(`'(?:[^'\\]|\\.)*'|"(?:[^"\\]|\\.)*"`)
	configEscape    = strings.NewReplacer(`\"`, `"`, `\'`, `'`, `\\`, `\`, `\t`, "\t")
)

// apacheNames maps the letters of Apache's % directives to names in fieldNames.
var apacheNames = map[string]string{
	"h": "remoteaddr", "a": "remoteaddr", "u": "remoteuser", "t": "time", "r": "request", "m": "method",
	"U": "url", "q": "query", "H": "protocol", "s": "status", "b": "bytes", "B": "bytes", "O": "bytes",
	"v": "servername", "V": "host",
}

// newFormat compiles a format string. text may also be a whole nginx or Apache directive with its
// quotes, or a #Fields line of the W3C extended format.
func newFormat(text string) (format, error) {
	text = strings.TrimSpace(text)
	if strings.HasPrefix(strings.ToLower(text), "#fields:") {
		return format{title: "the #Fields of --format", open: func() parser {
			w := &w3c{}
			_ = w.parseDirective(text)
			return w.parse
		}}, nil
	}
	if directive.MatchString(text) {
		text = joinQuoted(text)
	}
	text = configEscape.Replace(text)
	c := customFormat{}
	if strings.Contains(text, "$") {
		c.split(text, nginxVariable, func(m []string) string { return m[1] })
	} else {
		c.split(text, apacheDirective, apacheName)
	}
	var has [numFieldKinds + 1]bool
	for _, f := range c.fields {
		has[f.ref.kind] = true
	}
	if !has[fieldTime] && !has[fieldDate] {
		return format{}, fmt.Errorf("%w: the format string has no time, such as $time_local or %%t", ErrFormat)
	}
	return format{title: "the format string", open: func() parser { return c.parse }}, nil
}

// joinQuoted concatenates the quoted strings of a directive and drops the rest, such as the
// format's name.
func joinQuoted(text string) string {
	var all strings.Builder
	for _, s := range configString.FindAllString(text, -1) {
		all.WriteString(s[1 : len(s)-1])
	}
	return all.String()
}

// apacheName returns the field name for a match of apacheDirective, or "%%" for a literal percent
// sign.
func apacheName(m []string) string {
	argument, letter := m[1], m[2]
	switch {
	case letter == "%":
		return "%%"
	case letter == "i": // a request header
		return "http" + argument
	case argument == "c": // the peer, if mod_remoteip has replaced the client address
		return "remote"
	case letter != "t" && argument != "":
		return ""
	}
	return apacheNames[letter]
}

// split appends a field to c for each variable in the format string. name maps a match to its field
// name.
func (c *customFormat) split(text string, variable *regexp.Regexp, name func([]string) string) {
	for {
		loc := variable.FindStringSubmatchIndex(text)
		if loc == nil {
			c.end += text
			return
		}
		m := variable.FindStringSubmatch(text)
		c.end += text[:loc[0]]
		text = text[loc[1]:]
		varName := name(m)
		if varName == "%%" {
			c.end += "%"
			continue
		}
		ref, ok := fieldsByName[string(appendName(nil, varName))]
		if !ok {
			ref.kind = numFieldKinds
		}
		c.fields = append(c.fields, customField{before: c.end, name: m[0], ref: ref})
		c.end = ""
	}
}

func (c *customFormat) parse(line string, s *record) error {
	var v values
	v.has[fieldRequest] = true // a format string may omit the request
	for i, f := range c.fields {
		rest, ok := strings.CutPrefix(line, f.before)
		if !ok {
			return fmt.Errorf("no %q before %s of the format string", f.before, f.name)
		}
		after := c.after(i)
		var value string
		value, line, ok = cutValue(rest, after, f)
		if !ok || f.ref.kind == fieldPeer && strings.Contains(value, " ") { // addresses have no spaces
			return fmt.Errorf("no %q after %s of the format string", after, f.name)
		}
		if f.ref.kind < numFieldKinds {
			v.set(f.ref, fieldValue(value))
		}
	}
	return v.fill(s)
}

// after returns the literal text that ends field i. Of adjacent fields, the first receives the
// whole value. That works for %U%q, because a target is split at its query anyway.
func (c *customFormat) after(i int) string {
	for _, f := range c.fields[i+1:] {
		if f.before != "" {
			return f.before
		}
	}
	return c.end
}

// leadingTime matches a time at the start of a string. A time may contain spaces.
var leadingTime = regexp.MustCompile(`^(?:\[[^\]]*\]|\d\d/[A-Z][a-z][a-z]/\d{4}:[\d:.,]+(?: [+-]\d{4})?` +
	`|\d{4}-\d\d-\d\d[ T][\d:.,]+(?:Z| ?[+-]\d\d:?\d\d| UTC| GMT)?)`)

// cutValue returns the value of field f at the start of line, and the rest of the line, which must
// start with the delimiter after.
func cutValue(line, after string, f customField) (value, rest string, ok bool) {
	end := 0
	switch {
	case f.ref.kind == fieldTime && leadingTime.MatchString(line):
		end = leadingTime.FindStringIndex(line)[1]
	case strings.HasSuffix(f.before, `"`) && strings.HasPrefix(after, `"`):
		for end < len(line) && line[end] != '"' {
			if line[end] == '\\' {
				end++
			}
			end++
		}
	case after == "":
		end = len(line)
	default:
		for {
			i := strings.Index(line[end:], after)
			if i < 0 {
				return "", "", false
			}
			end += i
			// nginx separates the values of a list with ", ", and with " : " after an internal redirect.
			before := line[:end]
			if !strings.HasSuffix(before, ",") && !strings.HasSuffix(before, " :") &&
				!strings.HasPrefix(line[end:], " : ") {
				break
			}
			end += len(after)
		}
	}
	end = min(end, len(line))
	return line[:end], line[end:], strings.HasPrefix(line[end:], after)
}
