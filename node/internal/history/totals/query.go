package totals

import (
	"bufio"
	"errors"
	"io"
	"os"
	"strings"
)

// MaxRows is the size of the largest report.
const MaxRows = 100_000

// ErrTooManyRows is the error of a query with more than MaxRows rows.
var ErrTooManyRows = errors.New("the report has more than 100,000 rows: " +
	"choose fewer days or one subject, or group by fewer columns")

// A Query selects and groups the usage of one policy. An empty Subject selects all.
type Query struct {
	Policy, Subject           string
	ByDay, BySubject, ByModel bool
}

// Sum adds the rows of a shard to sums. After an error, some of them may have been added.
func (s *Store) Sum(id ID, q Query, sums Sums) error {
	prefix := keyOf(q.Policy)
	if q.Subject != "" {
		prefix += keyOf(q.Subject)
	}
	var g Group
	if q.ByDay {
		g.Day = id.Day()
	}
	return s.scan(id, prefix, func(row string) error {
		_, row, _ = strings.Cut(row, " ")
		subject, row, _ := strings.Cut(row, " ")
		model, pairs, _ := strings.Cut(row, " ")
		if q.BySubject {
			g.Subject = unescape(subject)
		}
		if q.ByModel {
			g.Model = unescape(model)
		}
		amounts := sums.Of(g)
		if len(sums) > MaxRows {
			return ErrTooManyRows
		}
		return amounts.addPairs(pairs)
	})
}

// blockBytes is the size of a read, and the range at which the binary search ends.
const blockBytes = 4096

// scan visits the rows of a shard that start with prefix, until visit fails.
func (s *Store) scan(id ID, prefix string, visit func(row string) error) error {
	sh, ok := s.get(id)
	if !ok {
		return os.ErrNotExist
	}
	f, err := os.Open(s.path(sh))
	if err != nil {
		return err
	}
	defer f.Close()
	r := bufio.NewReaderSize(f, blockBytes)
	first, _ := r.ReadBytes('\n') // an incomplete line fails its checksum
	h, err := parseHeader(first)
	size, seekErr := f.Seek(0, io.SeekEnd)
	if err != nil || seekErr != nil || h.Lost != "" || size != int64(len(first))+h.Size {
		return errDamaged
	}
	rowAfter := func(offset int64) (string, error) {
		r.Reset(io.NewSectionReader(f, offset, size-offset))
		if _, err := r.ReadBytes('\n'); err != nil {
			return "", errDamaged
		}
		return readRow(r)
	}
	low, high := int64(len(first)-1), size
	for high-low > blockBytes {
		middle := (low + high) / 2
		if row, err := rowAfter(middle); err == nil && row < prefix {
			low = middle
		} else {
			high = middle
		}
	}
	row, err := rowAfter(low)
	for ; err == nil; row, err = readRow(r) {
		if strings.HasPrefix(row, prefix) {
			if err := visit(row); err != nil {
				return err
			}
		} else if row > prefix {
			return nil
		}
	}
	if err == io.EOF {
		return nil
	}
	return err
}

func readRow(r *bufio.Reader) (string, error) {
	line, err := r.ReadBytes('\n')
	if len(line) == 0 {
		return "", err
	}
	text, ok := parseLine(line)
	if !ok {
		return "", errDamaged
	}
	return string(text), nil
}
