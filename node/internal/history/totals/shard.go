package totals

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"hash/crc32"
	"maps"
	"net/url"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"
)

// Day returns the UTC date of t. Dates sort as strings.
func Day(t time.Time) string { return t.UTC().Format(time.DateOnly) }

// NextDay returns the day after a valid day.
func NextDay(day string) string {
	t, _ := time.Parse(time.DateOnly, day)
	return Day(t.AddDate(0, 0, 1))
}

// An ID identifies a shard, as DAY.STREAM.
type ID string

var validID = regexp.MustCompile(`^\d{4}-\d\d-\d\d\.[0-9a-z-]{1,64}$`)

func idOf(day, stream string) ID { return ID(day + "." + stream) }

// Day returns the day of the shard.
func (id ID) Day() string {
	day, _, _ := strings.Cut(string(id), ".")
	return day
}

// A Header is the first line of a shard.
type Header struct {
	ID      ID
	Node    string // the writer, once its name is known
	Version uint64
	Written time.Time
	Applied uint64 // the number of the last interval that was added
	Size    int64  // of the lines after the header
	// Final is set once the day or the process has ended.
	Final    bool     `json:",omitempty"`
	Policies []string `json:",omitempty"`
	Members  []string `json:",omitempty"` // the other nodes that the writer saw that day
	Schemes  []Scheme `json:",omitempty"`
	Gaps     []Gap    `json:",omitempty"`
	// Witnessed has the shards of the same day that other nodes were seen to write, with their writers.
	Witnessed map[ID]string `json:",omitempty"`
	// Lost, if not empty, is the reason why this holder no longer has the sums.
	Lost string `json:",omitempty"`
}

// A Scheme says which attributes the subjects of a policy came from during some part of the day.
type Scheme struct{ Policy, Attributes string }

// A Gap is a range of days in which usage is missing. Until is exclusive. An empty Node is the shard's
// writer, and an empty Policy stands for all.
type Gap struct{ Node, Policy, Reason, From, Until string }

// Overlaps reports whether the gap affects the days from from to until, which is exclusive.
func (g Gap) Overlaps(from, until string) bool { return g.From < until && from < g.Until }

// union returns list with those items that it lacks. It never modifies list, which readers may share.
func union[T comparable](list []T, items ...T) []T {
	list = slices.Clip(list)
	for _, item := range items {
		if !slices.Contains(list, item) {
			list = append(list, item)
		}
	}
	return list
}

var errDamaged = errors.New("a history file is damaged")

func appendLine(b, text []byte) []byte {
	return fmt.Appendf(b, "%08x %s\n", crc32.ChecksumIEEE(text), text)
}

// parseLine returns the text of a line, and reports whether its checksum matches.
func parseLine(line []byte) (text []byte, ok bool) {
	head, text, found := bytes.Cut(bytes.TrimSuffix(line, []byte("\n")), []byte(" "))
	sum, err := strconv.ParseUint(string(head), 16, 32)
	return text, found && len(head) == checksumBytes-1 && err == nil && uint32(sum) == crc32.ChecksumIEEE(text)
}

func (h *Header) line() []byte {
	text, _ := json.Marshal(h) // cannot fail: only strings, numbers and a current time
	return appendLine(nil, text)
}

func parseHeader(line []byte) (h Header, err error) {
	text, ok := parseLine(line)
	if !ok || json.Unmarshal(text, &h) != nil || !validID.MatchString(string(h.ID)) {
		return Header{}, errDamaged
	}
	return h, nil
}

// parseShard splits a file. If it is damaged, body has the intact lines.
func parseShard(file []byte) (h Header, body []byte, err error) {
	first, rest, _ := bytes.Cut(file, []byte("\n"))
	h, err = parseHeader(first)
	body = make([]byte, 0, len(rest))
	for line := range bytes.Lines(rest) {
		if _, ok := parseLine(line); ok && line[len(line)-1] == '\n' {
			body = append(body, line...)
		}
	}
	if int64(len(body)) != h.Size {
		err = errDamaged
	}
	return h, body, err
}

// Verify returns an error unless file is an intact shard.
func Verify(file []byte) error {
	_, _, err := parseShard(file)
	return err
}

// checksumBytes is the length of a line's checksum with the space after it.
const checksumBytes = 9

// keyOf returns the start of the lines with the given policy, and optionally subject and model. Like
// the JSON of events, it replaces each byte of invalid UTF-8.
func keyOf(fields ...string) (key string) {
	for _, field := range fields {
		key += url.QueryEscape(string([]rune(field))) + " "
	}
	return key
}

func unescape(field string) string {
	text, _ := url.QueryUnescape(field) // keyOf has escaped it
	return text
}

func appendRow(b []byte, key string, a Amounts) []byte {
	text := []byte(key)
	for _, unit := range slices.Sorted(maps.Keys(a)) {
		text = append(text, url.QueryEscape(unit)+"="+decimal(a[unit])+" "...)
	}
	return appendLine(b, text[:len(text)-1])
}

// addPairs adds the part of a row that follows its key.
func (a Amounts) addPairs(pairs string) error {
	for pair := range strings.FieldsSeq(pairs) {
		unit, value, _ := strings.Cut(pair, "=")
		if err := a.Add(unescape(unit), value); err != nil {
			return err
		}
	}
	return nil
}

// merge returns the intact lines of body with rows added. It modifies rows.
func merge(body []byte, rows map[string]Amounts) ([]byte, error) {
	keys := slices.Sorted(maps.Keys(rows))
	out := make([]byte, 0, len(body)+len(body)/8)
	for line := range bytes.Lines(body) {
		text := line[checksumBytes:]
		for ; len(keys) > 0 && keys[0] <= string(text); keys = keys[1:] {
			if pairs, same := bytes.CutPrefix(text, []byte(keys[0])); same {
				if err := rows[keys[0]].addPairs(string(pairs)); err != nil {
					return nil, err
				}
				line = nil
			}
			out = appendRow(out, keys[0], rows[keys[0]])
		}
		out = append(out, line...)
	}
	for _, key := range keys {
		out = appendRow(out, key, rows[key])
	}
	return out, nil
}

// Placeholder returns a shard without sums that reports h as lost. Any real version replaces it.
func Placeholder(h Header, reason string) []byte {
	return (&Header{ID: h.ID, Node: h.Node, Policies: h.Policies, Lost: reason}).line()
}
