package weblog

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"
)

// A format is an access log format.
type format struct {
	names string // space-separated names that --format accepts
	title string // shown in reports
	open  func() parser
}

// formats lists the supported formats. No line matches two of them, except that the generic "json"
// also matches the JSON formats before it.
var formats = []format{
	{"combined common main", "combined or common (Apache, nginx)", newCommon},
	{"vhost_combined vhost_common vhost", "combined or common with a virtual host prefix", newVhost},
	{"caddy", "Caddy JSON", newCaddy},
	{"traefik", "Traefik JSON", newTraefik},
	{"json", "JSON with common field names", newJSON},
	{"w3c iis cloudfront", "W3C extended (IIS, CloudFront)", newW3C},
	{"alb", "AWS Application Load Balancer", newALB},
	{"elb", "AWS Classic Load Balancer", newELB},
	{"envoy istio", "Envoy or Istio", newEnvoy},
	{"haproxy", "HAProxy httplog", newHAProxy},
}

// ErrFormat is wrapped by the error for an unknown format name or an unusable format string.
var ErrFormat = errors.New("unknown log format")

// FormatNames returns the primary name of each supported format.
func FormatNames() (names []string) {
	for _, f := range formats {
		name, _, _ := strings.Cut(f.names, " ")
		names = append(names, name)
	}
	return names
}

// FormatTitles returns a human-readable description of each supported format.
func FormatTitles() (titles []string) {
	for _, f := range formats {
		titles = append(titles, f.title)
	}
	return titles
}

// formatsFor returns the formats to try for Options.Format: all of them, or the one that a name or
// format string selects.
func formatsFor(name string) ([]format, error) {
	if name == "" || name == "auto" {
		return formats, nil
	}
	if isFormatString(name) {
		f, err := newFormat(name)
		return []format{f}, err
	}
	for _, f := range formats {
		if slices.Contains(strings.Fields(f.names), strings.ToLower(name)) {
			return []format{f}, nil
		}
	}
	return nil, fmt.Errorf("%w %q: want one of %s", ErrFormat, name, strings.Join(FormatNames(), ", "))
}

var errUnknown = errors.New("matches no known format")

// A detector parses the lines of one file, each of which may have a different format. It tries the
// format of the previous line first.
type detector struct {
	formats []format
	parsers []parser // parallel to formats
	layers  layers

	// The previous line's format index (or -1), its number of prefixes, and how many of them were
	// removed.
	last, prefixes, depth int

	lastCount *formatCount // the most recently used element of counts
	counts    []*formatCount
}

// A formatCount counts the lines that have one combination of format and prefixes.
type formatCount struct {
	format   int
	prefixes []*prefix
	lines    int64
}

func newDetector(formats []format) *detector {
	r := &detector{formats: formats, last: -1}
	for _, f := range formats {
		r.parsers = append(r.parsers, f.open())
	}
	return r
}

// read parses line into s.
func (r *detector) read(line string, s *record) error {
	r.layers.cut(line)
	return r.parse(s)
}

// parse parses the line in r.layers into s. An error for which isValidLine is false explains why the
// line could not be parsed, preferably in terms of the previous line's format.
func (r *detector) parse(s *record) error {
	if isJoined(r.layers.text[r.layers.n]) {
		return errJoined
	}
	reason := errUnknown
	if isOtherLayout(r.layers.text[r.layers.n]) {
		reason = errLayout
	}
	if r.last >= 0 && r.prefixes == r.layers.n {
		err := r.try(r.last, r.depth, s)
		if isValidLine(err) {
			return err
		}
		reason = err
	}
	// Try the line without any prefix first. Put prefixes back in case the start of a format merely
	// looks like one.
	for depth := r.layers.n; depth >= 0; depth-- {
		for i := range r.parsers {
			err := r.try(i, depth, s)
			if isValidLine(err) {
				r.last = i
				r.prefixes = r.layers.n
				r.depth = depth
				return err
			}
			if reason == errUnknown && len(r.parsers) == 1 {
				reason = err
			}
		}
	}
	return reason
}

func (r *detector) try(format, depth int, s *record) error {
	*s = record{}
	err := r.parsers[format](r.layers.text[depth], s)
	if err == nil {
		r.count(format, depth)
	}
	return err
}

// count counts the current line under its format and its first depth prefixes.
func (r *detector) count(format, depth int) {
	same := func(u *formatCount) bool {
		return u.format == format && slices.Equal(u.prefixes, r.layers.prefixes[:depth])
	}
	if r.lastCount == nil || !same(r.lastCount) {
		i := slices.IndexFunc(r.counts, same)
		if i < 0 {
			i = len(r.counts)
			r.counts = append(r.counts, &formatCount{format: format, prefixes: slices.Clone(r.layers.prefixes[:depth])})
		}
		r.lastCount = r.counts[i]
	}
	r.lastCount.lines++
}

// titles describes the formats seen so far, most frequent first.
func (r *detector) titles() (all []string) {
	counts := slices.Clone(r.counts)
	slices.SortStableFunc(counts, func(a, b *formatCount) int { return cmp.Compare(b.lines, a.lines) })
	for _, u := range counts {
		title := r.formats[u.format].title
		for i, p := range u.prefixes {
			title += [...]string{", via ", " and "}[min(i, 1)] + p.title
		}
		all = append(all, title)
	}
	return all
}

// A record is a parsed line whose client address has not been chosen yet.
type record struct {
	Entry
	peer      string // the logged remote address, possibly with a port
	forwarded string // X-Forwarded-For or a similar header
}

// errNoRequest is returned by a parser for a valid line that is not a request, such as a W3C
// directive.
var errNoRequest = errors.New("no request")

// isValidLine reports whether a parser has recognized its line.
func isValidLine(err error) bool { return err == nil || err == errNoRequest || err == errErrorEntry }

// A parser parses a line into an empty record. It may keep state from earlier lines of the same
// file.
type parser func(line string, s *record) error
