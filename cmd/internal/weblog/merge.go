package weblog

import (
	"cmp"
	"container/heap"
	"io"
	"time"
)

// A merge is a min-heap of files, ordered by the time of their next request. Files that do not
// overlap, such as rotated logs, are thus read one after another.
type merge []*stream

// A stream is a file in a merge.
type stream struct {
	*file
	index   int
	firstAt time.Time // of the first request
	at      time.Time // of the next request
	head    request   // the next request; zero if the file has been rewound
	err     error     // error in reading the next request
}

// newMerge reads the first request of each file. It then rewinds the files if possible, so that
// they hold no buffers until their turn.
func newMerge(files []*file) (m merge, err error) {
	for i, f := range files {
		s := &stream{file: f, index: i}
		if s.head, err = f.next(); err == io.EOF {
			continue
		} else if err != nil {
			return nil, err
		}
		s.at, s.firstAt = s.head.At, s.head.At
		if len(files) > 1 && f.rewind() {
			s.head = request{}
		}
		m = append(m, s)
	}
	heap.Init(&m)
	return m, nil
}

// next returns the earliest request of all files, or io.EOF.
func (m *merge) next() (request, error) {
	for len(*m) > 0 {
		s := (*m)[0]
		if s.err != nil {
			return request{}, s.err
		}
		found := s.head
		s.head, s.err = s.next()
		switch s.err {
		case nil:
			s.at = s.head.At
			heap.Fix(m, 0)
		case io.EOF:
			heap.Pop(m)
		}
		if found.Entry != nil {
			return found, nil
		}
	}
	return request{}, io.EOF
}

func (m merge) Len() int { return len(m) }

// Less breaks ties in favor of the file that started first, because a log may be rotated in the
// middle of a second.
func (m merge) Less(i, j int) bool {
	a, b := m[i], m[j]
	return cmp.Or(a.at.Compare(b.at), a.firstAt.Compare(b.firstAt), cmp.Compare(a.index, b.index)) < 0
}
func (m merge) Swap(i, j int) { m[i], m[j] = m[j], m[i] }
func (m *merge) Push(s any)   { *m = append(*m, s.(*stream)) }
func (m *merge) Pop() any {
	last := (*m)[len(*m)-1]
	*m = (*m)[:len(*m)-1]
	return last
}
